package keys

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"net/http"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/document"
)

// GetDocument returns a tree as one JSON document. With ?wait it first waits for another one than the caller has.
func (h *Handlers) GetDocument(w http.ResponseWriter, c *call.Call) error {
	prefix, prefixErr := c.Prefix()
	known, knownErr := parseKnownRevisions(c.Header)
	wait, waitErr := c.QueryDuration("wait", maxKeyWait)
	if err := cmp.Or(prefixErr, knownErr, waitErr); err != nil {
		return err
	}
	send := func(state *fsm.State, _ wire.Read) error { return sendDocument(w, c, state, prefix, known) }
	if wait == 0 {
		state, read, err := h.States.Read(w, c)
		if err != nil {
			return err
		}
		return send(state, read)
	}
	if !known.given {
		return problem.Invalid("wait", "needs the header %s", wire.HeaderIfNoneMatch)
	}
	return h.Watches.longPoll(w, c, poll{
		prefixes: only(prefix), wait: wait, send: send,
		concerns: mayChangeTree,
		isKnown:  func(state *fsm.State) bool { return known.has(measureTree(state, prefix).tag) },
	})
}

// mayChangeTree is false for a key that expires, unless it may have replaced configuration.
func mayChangeTree(change fsm.Change) bool { return !change.Value.Leased || !change.Value.NoPast }

func isInDocument(prefix string, e *fsm.Entry) bool {
	return document.IsConfiguration(e.Now.ContentType, e.Now.Leased) && !fsm.IsUnlisted(prefix, e.Key)
}

// treeMeasure is what a walk over a tree finds, which ends at the limits of a document.
type treeMeasure struct {
	keys, bytes int
	tag         uint64 // the ETag; 0 for an empty tree
}

// measureTree takes the tag from the number of keys and their newest revision. One of them changes with each
// write or delete.
func measureTree(state *fsm.State, prefix string) (m treeMeasure) {
	var newest uint64
	for e := range state.TreeEntries(prefix) {
		if !isInDocument(prefix, e) {
			continue
		}
		m.keys, m.bytes, newest = m.keys+1, m.bytes+len(e.Key)+len(e.Now.Data), max(newest, e.Now.Revision)
		if m.keys > wire.MaxDocumentKeys {
			break
		}
	}
	if m.keys > 0 {
		sum := sha256.Sum256(fmt.Append(nil, state.ClusterID(), " ", state.Epoch(), m.keys, newest))
		m.tag = binary.BigEndian.Uint64(sum[:])%wire.MaxNumber + 1
	}
	return m
}

// checkLimits refuses keys that are too many or too large for a document.
func (m treeMeasure) checkLimits(facts wire.Facts, advice string) *problem.Problem {
	switch {
	case m.keys > wire.MaxDocumentKeys:
		facts.Limit, facts.Bound = "document_keys", wire.MaxDocumentKeys
	case m.bytes > wire.MaxDocumentBytes:
		facts.Limit, facts.Bound = "document_bytes", wire.MaxDocumentBytes
	default:
		return nil
	}
	return &problem.Problem{Code: wire.CodeLimitExceeded, Facts: facts, Detail: fmt.Sprintf(
		"a document has at most %d keys and %d MiB. %s", wire.MaxDocumentKeys, wire.MaxDocumentBytes>>20, advice)}
}

// bytesOfNode is about what a key takes in memory while its document is built.
const bytesOfNode = 256

func sendDocument(w http.ResponseWriter, c *call.Call, state *fsm.State, prefix string, known knownRevisions) error {
	m, facts := measureTree(state, prefix), wire.Facts{Resource: prefix, Revision: state.Revision()}
	if m.keys == 0 {
		return &problem.Problem{Code: wire.CodeKeyNotFound, Detail: fmt.Sprintf("there is no configuration under %q", prefix), Facts: facts}
	}
	if refusal := m.checkLimits(facts, "Read one folder at a time"); refusal != nil {
		return refusal
	}
	if known.has(m.tag) {
		c.AnswerHeaders.Set(w.Header(), call.HeaderETag, wire.FormatETag(m.tag))
		w.WriteHeader(http.StatusNotModified)
		return nil
	}
	if err := c.ReserveList(m.bytes + bytesOfNode*m.keys); err != nil {
		return err
	}
	keys := make([]document.Key, 0, m.keys)
	for e := range state.TreeEntries(prefix) {
		if v := e.Now; isInDocument(prefix, e) {
			c.Reads.Add(e.Key, v)
			keys = append(keys, document.Key{Name: e.Key[len(prefix):], Data: v.Data, ContentType: v.ContentType, Kind: v.Kind})
		}
	}
	body := append(document.ToJSON(keys), '\n')
	c.Ticket.EndBuilding()
	if err := c.HoldAnswer(len(body)); err != nil {
		return err
	}
	c.AnswerHeaders.Set(w.Header(), call.HeaderETag, wire.FormatETag(m.tag))
	c.AnswerHeaders.SetNumber(w.Header(), "Content-Length", uint64(len(body)))
	w.Header()["Content-Type"] = call.TypeJSON
	w.WriteHeader(http.StatusOK)
	call.SendBody(w, body)
	return nil
}
