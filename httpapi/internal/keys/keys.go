// Package keys serves keys and trees: reads, writes, history, watches, policies and rollouts.
package keys

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/configuration/schema"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/access"
	"github.com/fencekv/fencekv/httpapi/internal/admit"
	"github.com/fencekv/fencekv/httpapi/internal/answer"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/internal/store"
	"github.com/fencekv/fencekv/httpapi/internal/unseen"
	"github.com/fencekv/fencekv/httpapi/internal/view"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Handlers serves the routes for keys and trees.
type Handlers struct {
	Node       interface{ Settings() fsm.Settings }
	Access     *access.Checker
	States     store.Reader
	Submitter  *store.Submitter
	Answers    *answer.Sender
	Schemas    *schema.Checker
	Unseen     *unseen.Memory
	Lists      *openLists
	Watches    *Watches
	Configs    *Configs
	Gate       *admit.Gate
	Log        hclog.Logger
	WholeBatch int64           // bytes up to which the batch of a proxy is read before it is answered
	Draining   context.Context // ends with Handler.Drain

	reports rollouts.Index
}

// PutKey writes the body to a key.
func (h *Handlers) PutKey(w http.ResponseWriter, c *call.Call) error {
	key, err := c.Key()
	if err != nil {
		return err
	}
	conditions, err := c.WriteConditions()
	if err != nil {
		return err
	}
	contentType, err := call.StoredType(call.HeaderValue(c.Header, "Content-Type"))
	if err != nil {
		return err
	}
	if err := c.ReadBody(w, h.Node.Settings().MaxValue); err != nil {
		return err
	}
	return h.Submitter.Submit(w, c, &fsm.Put{
		Key: key, Value: c.Data, ContentType: contentType,
		If: conditions.Condition, Token: conditions.Token, Sequence: conditions.Sequence,
	})
}

// DeleteKey deletes a key, under the same conditions as a put.
func (h *Handlers) DeleteKey(w http.ResponseWriter, c *call.Call) error {
	key, err := c.Key()
	if err != nil {
		return err
	}
	conditions, err := c.WriteConditions()
	if err != nil {
		return err
	}
	if err := c.ReadEmptyBody(w); err != nil {
		return err
	}
	return h.Submitter.Submit(w, c, &fsm.Delete{
		Key: key, If: conditions.Condition, Token: conditions.Token, Sequence: conditions.Sequence,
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

func parseKeyQuery(c *call.Call) (q keyQuery, err error) {
	if q.key, err = c.Key(); err != nil {
		return q, err
	}
	if q.revision, q.past, err = c.QueryNumber("revision"); err != nil {
		return q, err
	}
	if q.meta, err = c.QueryFlag("meta"); err != nil {
		return q, err
	}
	if q.meta && q.past {
		return q, problem.Invalid("revision", "can't be combined with meta")
	}
	if q.known, err = parseKnownRevisions(c.Header); err != nil {
		return q, err
	}
	if q.wait, err = c.QueryDuration("wait", maxKeyWait); err != nil {
		return q, err
	}
	if q.wait > 0 && (!q.known.given || q.past) {
		return q, problem.Invalid("wait", "needs the header %s, and can't be combined with revision", wire.HeaderIfNoneMatch)
	}
	var hasVersion bool
	if q.version, hasVersion, err = c.QueryNumber("version"); err != nil {
		return q, err
	}
	if hasVersion && (q.version == 0 || q.past || q.meta || q.wait > 0) {
		return q, problem.Invalid("version", "must be at least 1, and can't be combined with revision, meta or wait")
	}
	return q, nil
}

// GetKey returns the value of a key, now or at an earlier revision. With ?meta it describes
// the key instead.
func (h *Handlers) GetKey(w http.ResponseWriter, c *call.Call) error {
	q, err := parseKeyQuery(c)
	if err != nil {
		return err
	}
	if q.wait > 0 {
		return h.Watches.waitForKey(w, c, q)
	}
	state, read, err := h.States.Read(w, c)
	if err != nil {
		return err
	}
	return sendKey(w, c, q, state, read)
}

// SendCurrent answers a plain GET of key from state.
func SendCurrent(w http.ResponseWriter, c *call.Call, key string, state *fsm.State, read wire.Read) error {
	return sendKey(w, c, keyQuery{key: key}, state, read)
}

// sendKey answers q from state.
func sendKey(w http.ResponseWriter, c *call.Call, q keyQuery, state *fsm.State, read wire.Read) (err error) {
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
	c.AnswerHeaders.Set(w.Header(), call.HeaderETag, wire.FormatETag(value.Revision))
	c.AnswerHeaders.SetNumber(w.Header(), wire.HeaderVersion, value.Version)
	c.AnswerHeaders.SetNumber(w.Header(), wire.HeaderToken, value.Token)
	c.AnswerHeaders.SetNumber(w.Header(), wire.HeaderMaxToken, maxToken)
	switch {
	case q.known.has(value.Revision):
		w.WriteHeader(http.StatusNotModified)
	case q.meta:
		call.SendOK(w, describeLease(state, entryOf(state, entry, maxToken, by, read)))
	default:
		c.AnswerHeaders.Set(w.Header(), "Last-Modified", lastModified(state, value, time.Now()))
		c.Reads.Add(q.key, value)
		sendValue(w, c, value)
	}
	return nil
}

var sandbox = []string{"default-src 'none'; sandbox"}

// sendValue sends the bytes of a value with its content type. Anybody may have written them,
// so it tells browsers not to run any script in them.
func sendValue(w http.ResponseWriter, c *call.Call, v *fsm.Value) {
	contentType := v.ContentType
	if contentType == "" {
		contentType = wire.TypeBytes
	}
	header := w.Header()
	c.AnswerHeaders.Set(header, "Content-Type", contentType)
	header["Content-Security-Policy"] = sandbox
	// Leave the length to net/http where it knows it.
	if c.ProtoMajor != 1 || c.Method == http.MethodHead || len(v.Data) > call.BufferedByServer {
		c.AnswerHeaders.SetNumber(header, "Content-Length", uint64(len(v.Data)))
	}
	w.WriteHeader(http.StatusOK)
	call.SendBody(w, v.Data)
}

// entryOf describes a key with its newest earlier values.
func entryOf(state *fsm.State, e *fsm.Entry, maxToken uint64, by *fsm.Enforcement, read wire.Read) *wire.Entry {
	earlier := make([]wire.ValueMeta, 0, len(e.Earlier))
	for v := range state.Values(e) {
		if len(earlier) == wire.MaxPage {
			break
		}
		if v != e.Now {
			earlier = append(earlier, describeVersion(v))
		}
	}
	return &wire.Entry{
		Key: e.Key, CreateRevision: e.CreateRevision, ValueMeta: describeVersion(e.Now),
		MaxToken: maxToken, EnforcedBy: view.Enforcement(by), History: earlier, Read: read,
		FailedRollouts: rollouts.NewOutcomes(state).FailedVersions(e),
	}
}

// describeVersion is view.Meta for the history of a key.
func describeVersion(v *fsm.Value) wire.ValueMeta {
	meta := view.Meta(v)
	meta.Now = history.IsUrgent(v)
	return meta
}

// describeLease adds the lease with which the key of e ends, if there is one.
func describeLease(state *fsm.State, e *wire.Entry) *wire.Entry {
	if l := state.Lifetime(e.Key); l != nil {
		e.Lock, e.RemainingMs = l.Key, view.RemainingMs(state, l.DeadlineMs)
	} else if f := state.LeaseOfKey(e.Key); f != nil && e.Leased {
		e.Lock, e.RemainingMs = f.Resource, view.RemainingMs(state, f.Lock.DeadlineMs)
	}
	return e
}

// checkRevision refuses to read at a revision that the store has not reached, that a
// restore discarded, or that comes from another store.
func checkRevision(state *fsm.State, revision uint64) error {
	switch {
	case revision > state.Revision():
		return problem.Invalid("revision", "is above the revision of the store, %d", state.Revision())
	case state.LostAt(revision) && !isRestore(state, revision):
		return &problem.Problem{
			Code: wire.CodeCompacted, Detail: "a restore discarded the changes around that revision",
			Facts: wire.Facts{Revision: state.Revision()},
		}
	case state.IsForeign(revision):
		return foreignRevision(state, revision)
	}
	return nil
}

func foreignRevision(state *fsm.State, revision uint64) error {
	return &problem.Problem{
		Code:   wire.CodeCompacted,
		Detail: fmt.Sprintf("this store began at revision %d, so %d comes from another one. Read the keys again", state.FirstRevision(), revision),
		Facts:  wire.Facts{Revision: state.Revision()},
	}
}

// isRestore reports whether a restore has left the store at revision. That is the last number of a lost
// span, but unlike the others it has never meant anything but the restored contents.
func isRestore(state *fsm.State, revision uint64) bool {
	lost := state.Lost()
	if len(lost) > 1 && lost[0].First == 1 {
		lost = lost[1:] // it may hold the revisions of two clusters instead, which were renumbered
	}
	return slices.ContainsFunc(lost, func(span fsm.Span) bool { return span.Last == revision })
}

// valueAt returns the value that a key had at revision.
func valueAt(state *fsm.State, e *fsm.Entry, revision uint64) (*fsm.Value, error) {
	v, known := state.ValueAt(e, revision)
	switch {
	case !known:
		return nil, notKept(state, e)
	case v == nil:
		return nil, keyNotFound(state, e.Key)
	}
	return v, nil
}

// valueOfVersion returns the value of a key that has a version.
func valueOfVersion(state *fsm.State, e *fsm.Entry, version uint64) (*fsm.Value, error) {
	if version > e.Now.Version {
		p := keyNotFound(state, e.Key)
		p.Detail = fmt.Sprintf("%q has no version %d. The newest is %d", e.Key, version, e.Now.Version)
		return nil, p
	}
	for v := range state.Values(e) {
		if v.Version == version {
			return v, nil
		}
	}
	return nil, notKept(state, e)
}

func notKept(state *fsm.State, e *fsm.Entry) *problem.Problem {
	return &problem.Problem{Code: wire.CodeCompacted, Facts: wire.Facts{Key: e.Key, Revision: state.Oldest(e).Revision}}
}

func keyNotFound(state *fsm.State, key string) *problem.Problem {
	maxToken, by := state.Enforced(key)
	return &problem.Problem{
		Code: wire.CodeKeyNotFound, Detail: problem.DoesNotExist(key),
		Facts: wire.Facts{
			Key: key, Revision: state.Revision(), ClockMs: state.ClockMs(),
			MaxToken: maxToken, EnforcedBy: view.Enforcement(by),
		},
	}
}
