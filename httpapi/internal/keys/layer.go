package keys

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/fencekv/fencekv/configuration/canaries"
	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/document"
)

type checksum = [sha256.Size]byte

// admittedLayer is a tree as one consumer may use it.
type admittedLayer struct {
	held     []uint64              // by stages
	previous map[string]*fsm.Value // of the keys that are held back; nil for one that didn't exist
}

// admitLayer returns the tree under prefix for a consumer. hold may be nil. The error is one for heldValuesGone.
func admitLayer(state *fsm.State, prefix, consumer string, hold *canaries.Hold) (*admittedLayer, error) {
	a, err := rollouts.Admit(state, []string{prefix}, state.Revision(), consumer)
	if err == nil && hold != nil {
		a.Previous, err = hold.Previous(state, prefix)
	}
	if err != nil {
		return nil, err
	}
	l := &admittedLayer{held: a.Held, previous: make(map[string]*fsm.Value, len(a.Previous))}
	for _, change := range a.Previous {
		l.previous[change.Key] = change.New
	}
	return l, nil
}

// valueOf returns the value that the consumer gets of a key, or nil.
func (l *admittedLayer) valueOf(e *fsm.Entry) *fsm.Value {
	v, isHeld := l.previous[e.Key]
	if !isHeld {
		v = e.Now
	}
	if v == nil || v.Deleted || !document.IsConfiguration(v.ContentType, v.Leased) {
		return nil
	}
	return v
}

// layerSummary describes an admittedLayer without its values.
type layerSummary struct {
	contents    checksum // of the names and revisions
	keys, bytes int
	held        []uint64
	stored      storedKeys
	newestPart  uint64 // see rollouts.MaySkipTrying
}

// storedKeys changes with each write or delete after which rollouts expect a new report, even if stages
// keep the key from the consumer.
type storedKeys struct {
	count  int
	newest uint64
}

// summarizeLayer stops at the limit of a document. It fails like admitLayer.
func summarizeLayer(state *fsm.State, prefix, consumer string, hold *canaries.Hold) (layerSummary, error) {
	layer, err := admitLayer(state, prefix, consumer, hold)
	if err != nil {
		return layerSummary{}, err
	}
	s := layerSummary{held: layer.held}
	hash := sha256.New()
	var line []byte
	for e := range history.ScanEntries(state, prefix) {
		stored := e.Now
		if earlier, isHeld := layer.previous[e.Key]; isHeld && !slices.Contains(layer.held, stored.Revision) {
			stored = earlier // it waits for a canary
		}
		if stored != nil && !stored.Deleted {
			s.stored = storedKeys{s.stored.count + 1, max(s.stored.newest, stored.Revision)}
		}
		if history.IsPart(e.Now) {
			s.newestPart = max(s.newestPart, e.Now.Revision)
		}
		v := layer.valueOf(e)
		if v == nil {
			continue
		}
		line = binary.BigEndian.AppendUint64(append(line[:0], e.Key...), v.Revision) // begins with 0, which no key has
		hash.Write(line)
		s.keys++
		s.bytes += len(e.Key) + len(v.Data)
		if s.keys > wire.MaxDocumentKeys {
			break
		}
	}
	s.contents = checksum(hash.Sum(nil))
	return s, nil
}
