// Package records has the record that the store keeps about the latest rollout of a prefix, and each way in which it
// can change. Others read its fields, and change them only through its methods.
//
//	Begin → rolling ⇄ baking → done         by Finish or Accept
//	                         → rolled-back  by Undo or Abort
//
// Nothing here depends on the rest of the store. Package rollouts derives what does, such as the phase stuck.
package records

import (
	"cmp"
	"encoding/json"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// Record is the stored form. An older node drops the fields that it doesn't know when it writes.
type Record struct {
	StoredPhase string `json:"phase"` // never stuck or superseded, which follow from the rest of the store

	Holder   string `json:"holder"`
	Token    uint64 `json:"token"`
	Revision uint64 `json:"revision,omitempty"` // of the change; 0 if that is the revision of the record
	Previous uint64 `json:"previous"`
	Changes  int64  `json:"changes"`
	Keys     int    `json:"keys"` // under the prefix after the change
	Reason   string `json:"reason,omitempty"`
	Failure  string `json:"failure,omitempty"`
	EndedBy  string `json:"endedBy,omitempty"` // who has aborted or accepted the rollout
	Author   string `json:"author,omitempty"`  // the pipeline's principal, if EndedBy has written the record

	Person wire.Person `json:"person,omitzero"` // who has run the pipeline, like Author

	// Every pipeline sets these three, and only nodes of 0.13.0 read them. Those steer no record without the first
	// two. Without the third, they wait for a service that has ended.
	Yields         bool `json:"yields,omitempty"`
	KnowsUnrelated bool `json:"knowsUnrelated,omitempty"`
	SparesEnded    bool `json:"sparesEnded,omitempty"`

	RepeatTrial bool `json:"repeatTrial,omitempty"` // stores the Policy. Use its methods instead

	// Untested is the wire.Untested.Case for which the pipeline has stopped. The phase stays, because older nodes
	// ignore a record with an unknown phase.
	Untested string `json:"untested,omitempty"`

	Stages *Stages `json:"stages,omitempty"` // nil if all consumers get the change at once

	// AllowsWrites says that the rollout outlasts writes of other keys, and that its undo leaves them alone. One with
	// Stages does so anyway. Without either, a later write ends a stuck rollout, and must not bring it back to life.
	AllowsWrites bool `json:"allowsWrites,omitempty"`

	// See steering.go for the other fields.
	Steered     *Settings `json:"steered,omitempty"`
	Bake        *Bake     `json:"bake,omitempty"`
	Question    Question  `json:"question,omitempty"`
	Verdict     *Verdict  `json:"verdict,omitempty"`
	Unattended  *Settings `json:"unattended,omitempty"`
	Left        string    `json:"left,omitempty"`
	EndedByNode bool      `json:"endedByNode,omitempty"`
}

// Encode returns the value to store.
func (r *Record) Encode() []byte {
	value, _ := json.Marshal(r) // strings and numbers can't fail
	return value
}

// Decode returns the record in a value of a revision, or nil if that is no record.
func Decode(value []byte, revision uint64) *Record {
	var r Record
	if json.Unmarshal(value, &r) != nil || !r.IsValid() {
		return nil
	}
	r.Stored(revision)
	return &r
}

// IsOpen reports whether the record has no end. Its rollout is then running, stuck or superseded.
func (r *Record) IsOpen() bool {
	return r.StoredPhase == wire.PhaseRolling || r.StoredPhase == wire.PhaseBaking
}

// IsValid is false if somebody uses the key for something else.
func (r *Record) IsValid() bool {
	return r.IsOpen() || r.StoredPhase == wire.PhaseDone || r.StoredPhase == wire.PhaseRolledBack
}

// Begin returns the first record of a run that has the lock with a token. changes is 0 if the run only watches.
func Begin(holder string, token uint64, changes int, reason string) Record {
	return Record{
		StoredPhase: wire.PhaseRolling, Holder: holder, Token: token, Changes: int64(changes), Reason: reason,
		Yields: true, KnowsUnrelated: true, SparesEnded: true, AllowsWrites: changes > 0,
	}
}

// PlanTree notes how many keys the run leaves, and a revision with the keys before the change. That is 0 if an abort
// must write nothing back.
func (r *Record) PlanTree(keys int, previous uint64) { r.Keys, r.Previous = keys, previous }

// Replan is for a run whose change has become known exactly. deleted is as for PlanStages.
func (r *Record) Replan(changes int, deleted []string) {
	r.Changes, r.AllowsWrites = int64(changes), changes > 0
	if r.Stages != nil {
		r.Stages.Deleted = deleted
	}
}

// InheritReason is for a run that only watches the change of a stuck rollout.
func (r *Record) InheritReason(reason string) { r.Reason = reason }

// Stored notes the revision of the record's value. That is also the revision of the change, unless it names one.
func (r *Record) Stored(revision uint64) { r.Revision = cmp.Or(r.Revision, revision) }

// StopUntested notes why the rollout stops without an undo. why is a wire.Untested.Case.
func (r *Record) StopUntested(why string) { r.Untested = why }
