package keys

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"net/http"
	"slices"

	"github.com/fencekv/fencekv/configuration/canaries"
	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/document"
)

// documentField begins the JSON of a wire.Config.
const documentField = `{"document":`

// mergedDocument is the part of a wire.Config that consumers share. It never changes.
type mergedDocument struct {
	start  []byte // of the JSON, with the document and its origins
	digest string
	reads  call.Reads // the audited keys that it shows
}

// mergeLayers returns the document for q. audited is nil if the node audits no reads. It fails like admitLayer.
func mergeLayers(state *fsm.State, q *configQuery, hold *canaries.Hold, audited *call.Reads) (*mergedDocument, error) {
	layers := make([][]document.Key, len(q.layers))
	values := map[string]*fsm.Value{} // of the last layer that has each name
	for i, prefix := range q.layers {
		layer, err := admitLayer(state, prefix, q.consumer, hold)
		if err != nil {
			return nil, err
		}
		for e := range history.Entries(state, prefix, "") {
			if v := layer.valueOf(e); v != nil {
				name := e.Key[len(prefix):]
				layers[i] = append(layers[i], document.Key{Name: name, Data: v.Data, ContentType: v.ContentType, Kind: v.Kind})
				values[name] = v
			}
		}
	}
	keys, origins := document.Merge(layers)
	text := document.ToJSON(slices.Collect(maps.Values(keys)))
	digest := sha256.Sum256(text)
	m := &mergedDocument{start: slices.Concat([]byte(documentField), text, q.originsField(origins)), digest: hex.EncodeToString(digest[:])}
	if audited != nil {
		m.reads.Prefixes = audited.Prefixes
		for _, name := range slices.Sorted(maps.Keys(keys)) {
			m.reads.Add(q.layers[origins[name]]+name, values[name])
		}
	}
	return m, nil
}

// originsField returns the JSON that follows the document, or nil if q doesn't ask for it.
func (q *configQuery) originsField(origins map[string]int) []byte {
	if !q.origins {
		return nil
	}
	prefixes := make(map[string]string, len(origins))
	for name, i := range origins {
		prefixes[name] = q.layers[i]
	}
	return bytes.TrimSpace(call.AppendJSON([]byte(`,"origins":`), prefixes))
}

// size returns about how many bytes m takes in a cache.
func (m *mergedDocument) size() int {
	const ofEntry, ofString = 512, 16
	size := ofEntry + len(m.start)
	for _, key := range m.reads.Keys {
		size += ofString + len(key)
	}
	return size
}

// send responds with m, and takes the fields that differ between callers from own.
func (m *mergedDocument) send(w http.ResponseWriter, c *call.Call, own wire.Config) {
	if c.Reads != nil {
		*c.Reads = m.reads
	}
	own.Digest = m.digest
	end := bytes.TrimPrefix(call.AppendJSON(nil, &own), []byte(documentField+"null"))
	c.AnswerHeaders.SetNumber(w.Header(), "Content-Length", uint64(len(m.start)+len(end)))
	w.Header()["Content-Type"] = call.TypeJSON
	w.WriteHeader(http.StatusOK)
	call.SendParts(w, slices.Values([][]byte{m.start, end}))
}
