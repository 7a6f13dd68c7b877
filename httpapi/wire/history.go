package wire

// What a change did to a key.
const (
	ActionAdd    = "add"
	ActionUpdate = "update"
	ActionDelete = "delete"
)

// Changes is a page of the changes of a tree, the newest first. It answers GET /v1/history.
type Changes struct {
	Changes []TreeChange `json:"changes"`
	Next    uint64       `json:"next,omitempty"` // send it as `before` to get the next page; absent on the last

	Complete       bool   `json:"complete"`                 // no change is missing that `since` and `after` ask for
	CompleteFrom   uint64 `json:"completeFrom"`             // the tree is known at this revision and all later ones
	CompleteFromAt string `json:"completeFromAt,omitempty"` // the time of that revision, if it is known

	// The revision and time of the newest restore, if `since` and `after` ask for it. It may have changed any key.
	Restored   uint64 `json:"restored,omitempty"`
	RestoredAt string `json:"restoredAt,omitempty"`
	Read
}

// TreeChange is what one revision did to a tree, or all revisions of a change in parts. Its other fields
// are then those of the last part.
type TreeChange struct {
	Revision  uint64       `json:"revision"`
	At        string       `json:"at,omitempty"`
	Author    string       `json:"author"` // Anonymous without a credential
	Person    Person       `json:"person,omitzero"`
	Reason    string       `json:"reason,omitempty"`
	Token     uint64       `json:"token,omitempty"`  // that wrote the first key
	Holder    string       `json:"holder,omitempty"` // of the lock with this token
	RequestID string       `json:"requestId,omitempty"`
	Rollback  bool         `json:"rollback,omitempty"` // it has returned a tree to an earlier revision
	Now       bool         `json:"now,omitempty"`      // it was written with HeaderNow
	Partial   bool         `json:"partial,omitempty"`  // keys may be missing, and an update may have been an add
	Keys      []ChangedKey `json:"keys"`

	// Only a change with a HeaderChangeID and a rollback in parts have these.
	Parts         int            `json:"parts,omitempty"`
	FirstRevision uint64         `json:"firstRevision,omitempty"`
	MoreKeys      map[string]int `json:"moreKeys,omitempty"` // by action, how many are left out of Keys after 10,000
}

// ChangedKey is one key of a TreeChange.
type ChangedKey struct {
	Key     string `json:"key"`
	Action  string `json:"action"`
	Version uint64 `json:"version"`
}

// Diff is a page of the keys that differ between two revisions, in order. It answers GET /v1/diff.
type Diff struct {
	Keys []KeyDiff `json:"keys"`
	From uint64    `json:"from"`
	To   uint64    `json:"to"`
	Next string    `json:"next,omitempty"` // send it as `after`, with `to`, to get the next page; absent on the last
	Read
}

// KeyDiff says how one key differs.
type KeyDiff struct {
	Key    string      `json:"key"`
	Action string      `json:"action"`
	Old    *KeyVersion `json:"old,omitempty"` // absent for ActionAdd
	New    *KeyVersion `json:"new,omitempty"` // absent for ActionDelete

	FailedRollout *FailedRollout `json:"failedRollout,omitempty"` // of New or the delete; only in a RollbackPlan
}

// KeyVersion is one side of a KeyDiff. It has a value only with ?values=true.
type KeyVersion struct {
	ValueMeta
	Value
}

// Rollback is the body of POST /v1/rollback/{prefix}.
type Rollback struct {
	To               *uint64  `json:"to,omitempty"`               // without it, the last change is undone
	Only             []uint64 `json:"only,omitempty"`             // instead of To: undo just the changes of these revisions
	IfUnchangedSince *uint64  `json:"ifUnchangedSince,omitempty"` // see Unchanged
	Tokens           []uint64 `json:"tokens,omitempty"`
}

// RollbackPlan answers a rollback with ?dry-run, which changes nothing.
type RollbackPlan struct {
	Keys     []KeyDiff `json:"keys"` // from now to the revision To, without values
	DryRun   bool      `json:"dryRun"`
	To       uint64    `json:"to"`
	Refusals []Problem `json:"refusals"`          // as in Refusals
	Parts    int       `json:"parts,omitempty"`   // transactions, if it is a rollback in parts
	Resumes  bool      `json:"resumes,omitempty"` // it finishes one that was interrupted
	Read
}
