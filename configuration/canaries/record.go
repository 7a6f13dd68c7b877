package canaries

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"slices"
	"time"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/fsm"
)

// record is what the leader has decided about a service. Whoever has the right rollout can read it, and erase doesn't
// reach it. So it has no value, no name of a key, and no text of a consumer.
//
// It is stored data. A field may be added, but none may change its meaning.
type record struct {
	Sender string   `json:"sender,omitempty"`
	Layers []string `json:"layers"`

	// Released only grows. It lacks the change of a rollout until that is done, because it may be undone.
	Released version `json:"released"`

	Trials   []trial `json:"trials,omitempty"`   // of the first and the second canary
	Replaced bool    `json:"replaced,omitempty"` // one of them has passed from its canary to a running instance

	Down   bool  `json:"down,omitempty"`   // the released values fail, or have never worked, and nobody is healthy
	IdleMs int64 `json:"idleMs,omitempty"` // since when no instance runs; 0 while one does

	// HasFleet says that several instances are older than a write that is on trial. If they all stop, that is rather a
	// restart than the end of a short job, so the write still needs its canary.
	HasFleet bool `json:"fleet,omitempty"`

	// Recovers marks the write of the record that has ended Down. Nodes have given all writes before it to everybody,
	// also those that came after the leader's decision.
	Recovers bool `json:"recovers,omitempty"`

	revision uint64 // at which it was stored; 0 if it wasn't
}

// trial is the place of a canary.
type trial struct {
	Report  string  `json:"report,omitempty"` // the ID that ends the key of the canary's report; empty if there was none
	Values  version `json:"values"`           // that the canary gets
	SinceMs int64   `json:"sinceMs"`          // when it got the place

	// Rests says that it has refused Values, and gets the released ones, or it would lack all later writes too.
	Rests bool `json:"rests,omitempty"`
	// Refused says that it has refused Values, and that no urgent write among them can be the reason. Its report doesn't
	// keep that fact, because it is healthy with its old values as soon as it is offered others.
	Refused bool `json:"refused,omitempty"`

	Failure   *failure   `json:"failed,omitempty"`
	Departure *departure `json:"departed,omitempty"` // nil while the canary runs
}

// failure outlasts the canary that has met it. It ends when the trial does.
type failure struct {
	UpTo uint64 `json:"upTo"` // the writes of the trial up to this revision are the failed ones
	AtMs int64  `json:"atMs"`

	// Keys has the marks of their keys, because the history may drop those writes. It is empty if there are too many.
	Keys []uint16 `json:"keys,omitempty"`

	IsReported bool `json:"reported,omitempty"` // a canary has said so, and has not just ended or hung
	IsCertain  bool `json:"certain,omitempty"`  // it can't be a slow start any more
	IsRetried  bool `json:"retried,omitempty"`  // the canary has got later writes since
}

// departure says how a canary has ended.
type departure struct {
	LastReport uint64 `json:"lastReport"` // its revision
	AtMs       int64  `json:"atMs"`
	IsSuspect  bool   `json:"suspect,omitempty"` // it had begun, and nobody has asked it to stop
}

const maxMarks = 64

// markOf is too short to give the name away. If two keys of a service share it, both count as failed.
func markOf(key string) uint16 {
	sum := sha256.Sum256([]byte(key))
	return binary.BigEndian.Uint16(sum[:])
}

func (f *failure) suspects(key string) bool {
	return f != nil && (len(f.Keys) == 0 || slices.Contains(f.Keys, markOf(key)))
}

func (f *failure) isCertain() bool { return f != nil && f.IsCertain }

// suspects reports whether a failed write may be one of key.
func (r *record) suspects(key string) bool {
	return slices.ContainsFunc(r.Trials, func(t trial) bool { return t.Failure.suspects(key) })
}

// wasDownAt reports whether the service counted as down when a write arrived, or does so now.
func (r *record) wasDownAt(write uint64) bool {
	if r.Recovers {
		return write < r.revision
	}
	return r.Down
}

func (r *record) hasFailure() bool {
	return slices.ContainsFunc(r.Trials, func(t trial) bool { return t.Failure != nil })
}

// isShutDown reports whether no instance of the service has run for keepIdleFor.
func (r *record) isShutDown(now time.Time) bool {
	return r.IdleMs != 0 && now.Sub(time.UnixMilli(r.IdleMs)) >= keepIdleFor
}

// The next three functions spare decoding most records. BenchmarkBesideFailedServices needs them.

func mayHaveTrial(v *fsm.Value) bool { return bytes.Contains(v.Data, []byte(`"trials"`)) }

// failureID is equal for the records in which the same writes of the same keys have failed. It is empty without a failure.
func failureID(v *fsm.Value) (id string) {
	_, rest, found := bytes.Cut(v.Data, []byte(`"failed":{`))
	for ; found; _, rest, found = bytes.Cut(rest, []byte(`"failed":{`)) {
		fields, _, _ := bytes.Cut(rest, []byte("}"))
		upTo, _, _ := bytes.Cut(fields, []byte(","))
		_, keys, _ := bytes.Cut(fields, []byte("["))
		keys, _, _ = bytes.Cut(keys, []byte("]"))
		id += string(upTo) + " " + string(keys)
	}
	return id
}

// mayFollow is false if none of the layers in a record is above or below a prefix.
func mayFollow(v *fsm.Value, prefix string) bool {
	_, layers, _ := bytes.Cut(v.Data, []byte(`"layers":["`))
	layers, _, _ = bytes.Cut(layers, []byte(`"]`))
	if bytes.ContainsRune(layers, '\\') { // only decoding undoes an escape
		return true
	}
	for layer := range bytes.SplitSeq(layers, []byte(`","`)) {
		if n := min(len(layer), len(prefix)); string(layer[:n]) == prefix[:n] {
			return true
		}
	}
	return false
}

// trialOf returns the trial whose values a process gets, or nil. One that has both places gets those of the second.
func (r *record) trialOf(id string) *trial {
	for n := range slices.Backward(r.Trials) {
		if r.Trials[n].Report == id && id != "" {
			return &r.Trials[n]
		}
	}
	return nil
}

func (r *record) service() Service { return newService(r.Sender, r.Layers) }

func (r *record) encode() []byte {
	value, _ := json.Marshal(r) // it has only texts and numbers
	return value
}

// decodeRecord returns nil unless e, which may be nil, has the record that belongs at its key.
func decodeRecord(e *fsm.Entry) *record {
	if e == nil || e.Now.Deleted {
		return nil
	}
	r := record{revision: e.Now.Revision}
	if json.Unmarshal(e.Now.Data, &r) != nil || len(r.Layers) > maxLayers || len(r.Trials) > 2 || r.service().RecordKey() != e.Key {
		return nil
	}
	r.Released = r.Released.union() // below level 8, a client may have written anything
	for n := range r.Trials {
		r.Trials[n].Values = r.Trials[n].Values.union()
	}
	return &r
}

// readRecord is decodeRecord without the records from before a restore, whose revisions describe the past.
func readRecord(s *fsm.State, e *fsm.Entry) *record {
	if e == nil || e.Now.Revision <= history.LastRestore(s) {
		return nil
	}
	return decodeRecord(e)
}
