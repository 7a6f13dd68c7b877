package httpapi

import (
	"net/http"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// putKey writes the body to a key.
func (h *Handler) putKey(w http.ResponseWriter, c *call) error {
	key, err := c.key()
	if err != nil {
		return err
	}
	conditions, err := c.writeConditions()
	if err != nil {
		return err
	}
	contentType, err := storedType(headerValue(c.Header, "Content-Type"))
	if err != nil {
		return err
	}
	if err := c.readBody(w, h.node.Settings().MaxValue); err != nil {
		return err
	}
	return h.submit(w, c, &fsm.Put{
		Key: key, Value: c.body, ContentType: contentType,
		If: conditions.condition, Token: conditions.token, Sequence: conditions.sequence,
	})
}

func (h *Handler) deleteKey(w http.ResponseWriter, c *call) error {
	key, err := c.key()
	if err != nil {
		return err
	}
	conditions, err := c.writeConditions()
	if err != nil {
		return err
	}
	if err := c.readEmptyBody(w); err != nil {
		return err
	}
	return h.submit(w, c, &fsm.Delete{
		Key: key, If: conditions.condition, Token: conditions.token, Sequence: conditions.sequence,
	})
}

// keyQuery says what a GET of one key asks for.
type keyQuery struct {
	key      string
	revision uint64 // read the value at this revision
	past     bool   // revision is given
	version  uint64 // read this version; 0 for none
	meta     bool   // describe the key instead of returning its value
	known    knownRevisions
	wait     time.Duration // for a revision that is not known
}

func (c *call) keyQuery() (q keyQuery, err error) {
	if q.key, err = c.key(); err != nil {
		return q, err
	}
	if q.revision, q.past, err = c.queryNumber("revision"); err != nil {
		return q, err
	}
	if q.meta, err = c.queryFlag("meta"); err != nil {
		return q, err
	}
	if q.meta && q.past {
		return q, invalid("revision", "can't be combined with meta")
	}
	if q.known, err = parseKnownRevisions(c.Header); err != nil {
		return q, err
	}
	if q.wait, err = c.queryDuration("wait", maxKeyWait); err != nil {
		return q, err
	}
	if q.wait > 0 && (!q.known.given || q.past) {
		return q, invalid("wait", "needs the header %s, and can't be combined with revision", wire.HeaderIfNoneMatch)
	}
	var hasVersion bool
	if q.version, hasVersion, err = c.queryNumber("version"); err != nil {
		return q, err
	}
	if hasVersion && (q.version == 0 || q.past || q.meta || q.wait > 0) {
		return q, invalid("version", "must be at least 1, and can't be combined with revision, meta or wait")
	}
	return q, nil
}

// getKey returns the value of a key, now or at an earlier revision. With ?meta it describes
// the key instead.
func (h *Handler) getKey(w http.ResponseWriter, c *call) error {
	q, err := c.keyQuery()
	if err != nil {
		return err
	}
	if q.wait > 0 {
		return h.watches.waitForKey(w, c, q)
	}
	state, read, err := h.states.read(w, c)
	if err != nil {
		return err
	}
	return c.sendKey(w, q, state, read)
}

// sendKey answers q from state.
func (c *call) sendKey(w http.ResponseWriter, q keyQuery, state *fsm.State, read wire.Read) (err error) {
	if q.past {
		if err := checkRevision(state, q.revision); err != nil {
			return err
		}
	}
	entry := state.Entry(q.key)
	if entry == nil {
		return keyNotFound(state, q.key)
	}
	value := entry.Now
	if q.past {
		if value, err = valueAt(state, entry, q.revision); err != nil {
			return err
		}
	}
	if q.version != 0 {
		if value, err = valueOfVersion(state, entry, q.version); err != nil {
			return err
		}
	}
	if value.Deleted && !q.meta {
		return keyNotFound(state, q.key)
	}
	maxToken, by := state.Enforced(q.key)
	c.answerHeaders.set(w.Header(), headerETag, wire.FormatETag(value.Revision))
	c.answerHeaders.setNumber(w.Header(), wire.HeaderVersion, value.Version)
	c.answerHeaders.setNumber(w.Header(), wire.HeaderToken, value.Token)
	c.answerHeaders.setNumber(w.Header(), wire.HeaderMaxToken, maxToken)
	switch {
	case q.known.has(value.Revision):
		w.WriteHeader(http.StatusNotModified)
	case q.meta:
		sendOK(w, describeLease(state, entryOf(state, entry, maxToken, by, read)))
	default:
		c.answerHeaders.set(w.Header(), "Last-Modified", lastModified(state, value, time.Now()))
		c.sendValue(w, value)
	}
	return nil
}

var sandbox = []string{"default-src 'none'; sandbox"}

// sendValue sends the bytes of a value with its content type. Anybody may have written them,
// so it tells browsers not to run any script in them.
func (c *call) sendValue(w http.ResponseWriter, v *fsm.Value) {
	contentType := v.ContentType
	if contentType == "" {
		contentType = wire.TypeBytes
	}
	header := w.Header()
	c.answerHeaders.set(header, "Content-Type", contentType)
	header["Content-Security-Policy"] = sandbox
	// Leave the length to net/http where it knows it.
	if c.ProtoMajor != 1 || c.Method == http.MethodHead || len(v.Data) > bufferedByServer {
		c.answerHeaders.setNumber(header, "Content-Length", uint64(len(v.Data)))
	}
	w.WriteHeader(http.StatusOK)
	sendBody(w, v.Data)
}

// entryOf describes a key with its newest earlier values.
func entryOf(state *fsm.State, e *fsm.Entry, maxToken uint64, by *fsm.Enforcement, read wire.Read) *wire.Entry {
	history := make([]wire.ValueMeta, 0, len(e.Earlier))
	for v := range state.Values(e) {
		if len(history) == wire.MaxPage {
			break
		}
		if v != e.Now {
			history = append(history, metaOf(v))
		}
	}
	return &wire.Entry{
		Key: e.Key, CreateRevision: e.CreateRevision, ValueMeta: metaOf(e.Now),
		MaxToken: maxToken, EnforcedBy: enforcement(by), History: history, Read: read,
	}
}

func metaOf(v *fsm.Value) wire.ValueMeta {
	return wire.ValueMeta{
		Revision: v.Revision, Version: v.Version, Deleted: v.Deleted,
		ContentType: v.ContentType, Size: len(v.Data),
		Token: v.Token, Holder: v.Holder, RequestID: v.RequestID,
		Author: authorName(v.Author), Reason: v.Reason, At: wire.FormatTime(v.WallMs),
	}
}
