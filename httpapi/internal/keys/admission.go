package keys

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/configuration/canaries"
	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/internal/view"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// admissionQuery is the question of a consumer.
type admissionQuery struct {
	prefixes []string
	revision uint64
	consumer string
	held     []uint64 // what it knows
	canary   bool     // the same
	wait     time.Duration
}

// admission is the answer to an admissionQuery.
type admission struct {
	*rollouts.Admission
	canary bool
	until  time.Time // see canaries.Verdict
}

// GetAdmission says which of its keys a consumer must not use yet, because of a rollout in stages or a canary.
func (s *Watches) GetAdmission(w http.ResponseWriter, c *call.Call) error {
	q, err := readAdmissionQuery(c)
	if err != nil {
		return err
	}
	state, read, err := s.States.Read(w, c)
	if err != nil {
		return err
	}
	life := canaries.Starts
	if q.wait > 0 || c.Query.Has("canary") { // it has had a response
		life = canaries.Runs
	}
	var a admission
	isKnown := func(state *fsm.State) bool {
		if a, err = q.admit(state); err == nil && !a.Outdated {
			if v, takesPart := s.canaryVerdict(c, state, q.prefixes, q.consumer, life); takesPart {
				err = a.obey(state, &q, v)
			}
		}
		return err == nil && !a.Outdated && slices.Equal(a.Held, q.held) && (a.canary || !q.canary)
	}
	send := func(state *fsm.State, read wire.Read) error {
		if isKnown(state); err != nil {
			return heldValuesGone(err)
		}
		return sendAdmission(w, c, a, read)
	}
	if q.wait == 0 || len(q.held) == 0 && !q.canary || !isKnown(state) {
		return send(state, read)
	}
	return s.longPoll(w, c, poll{
		wait: q.wait, isKnown: isKnown, send: send,
		prefixes: func() []string { return a.Records },
		until:    func() time.Time { return a.until },
		concerns: func(change fsm.Change) bool { return slices.Contains(a.Records, change.Key) },
	})
}

// admit finds out whether the consumer is a canary by a comparison with a caller that has no report.
func (q *admissionQuery) admit(state *fsm.State) (admission, error) {
	own, err := rollouts.Admit(state, q.prefixes, q.revision, q.consumer)
	if err != nil || own.Outdated || q.consumer == "" {
		return admission{Admission: own}, err
	}
	others, err := rollouts.Admit(state, q.prefixes, q.revision, "")
	if err == nil && !others.Outdated {
		own.Records = others.Records
		if len(own.Held) > 0 { // its own refusal may admit it
			own.Records = append(own.Records, q.consumer)
		}
		return admission{Admission: own, canary: len(others.Held) > len(own.Held)}, nil
	}
	for _, prefix := range q.prefixes { // it isn't known what the others run
		own.Records = append(own.Records, rollouts.StandingOf(state, prefix, "").DependsOn...)
	}
	return admission{Admission: own, canary: true}, nil
}

// obey adds a verdict to what stages admit. It fails like admitLayer.
func (a *admission) obey(state *fsm.State, q *admissionQuery, v canaries.Verdict) (err error) {
	a.until, a.canary = v.Until, a.canary || v.IsUnproven
	if v.Outdates(state, q.revision) {
		a.Admission = &rollouts.Admission{Revision: q.revision, Held: []uint64{}, Outdated: true}
		return nil
	}
	if v.Watch != "" {
		a.Records = append(a.Records, v.Watch)
	}
	// A consumer that asks again may have read the same keys at a later revision, and would drop an older response.
	report := state.Entry(q.consumer)
	asksAgain := q.wait > 0 || report != nil && report.Now.Revision > q.revision
	if asksAgain && rollouts.AreUnchanged(state, q.prefixes, q.revision) {
		a.Revision = state.Revision()
	}
	if v.Hold != nil {
		a.Held = v.Hold.Held
		a.Previous, err = v.Hold.Previous(state, "")
	}
	return err
}

// heldValuesGone explains an error that says that a consumer must keep values which the store lacks. It returns nil
// for any other.
func heldValuesGone(err error) *problem.Problem {
	if gone, ok := errors.AsType[*canaries.GoneError](err); ok {
		p := &problem.Problem{Code: wire.CodeCompacted, Detail: err.Error()}
		if gone.IsBrief {
			p.Facts.RemainingMs = time.Second.Milliseconds()
		}
		return p
	}
	if _, ok := errors.AsType[*history.GoneError](err); !ok {
		return nil
	}
	return &problem.Problem{Code: wire.CodeCompacted, Detail: "a rollout in stages holds a change back, but " + err.Error() + ". Accept the rollout, or write these keys again"}
}

// queryConsumer returns the key of the caller's report, or "".
func queryConsumer(c *call.Call) (string, error) {
	key, err := c.QueryPrefix("consumer")
	if key != "" && !(strings.HasPrefix(key, wire.RolloutPrefix) && strings.Contains(key, wire.ConsumerInfix)) {
		return "", problem.Invalid("consumer", "must be the key of a report")
	}
	return key, err
}

func readAdmissionQuery(c *call.Call) (q admissionQuery, err error) {
	var prefixErr, revisionErr, consumerErr, canaryErr error
	var given bool
	q.prefixes, prefixErr = c.QueryLayers()
	q.revision, given, revisionErr = c.QueryNumber("revision")
	q.consumer, consumerErr = queryConsumer(c)
	q.canary, canaryErr = c.QueryFlag("canary")
	q.wait, err = c.QueryDuration("wait", maxKeyWait)
	if err := cmp.Or(prefixErr, revisionErr, consumerErr, canaryErr, err); err != nil {
		return q, err
	}
	if !given {
		return q, problem.Invalid("revision", "is missing. Take that of the keys that you have read")
	}
	for text := range strings.FieldsFuncSeq(c.Query.Get("held"), func(r rune) bool { return r == ',' }) {
		revision, err := wire.ParseNumber(text)
		if err != nil {
			return q, problem.Invalid("held", "must be revisions with commas between them")
		}
		q.held = append(q.held, revision)
	}
	return q, nil
}

func sendAdmission(w http.ResponseWriter, c *call.Call, a admission, read wire.Read) error {
	list := call.JsonList{Call: c}
	for _, change := range a.Previous {
		key := wire.WatchedKey{Key: change.Key, ValueMeta: wire.ValueMeta{Deleted: true}}
		if change.New != nil {
			c.Reads.Add(change.Key, change.New)
			key.ValueMeta, key.Value = view.Meta(change.New), wire.MakeValue(change.New.Data)
		}
		if err := list.Add(&key); err != nil {
			return err
		}
	}
	list.Send(w, &wire.Admission{Keys: []wire.WatchedKey{}, Revision: a.Revision, Held: a.Held, Canary: a.canary, Outdated: a.Outdated, Read: read})
	return nil
}
