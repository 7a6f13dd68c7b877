package wire

// AcceptedSuffix ends the key RolloutPrefix + a prefix + AcceptedSuffix, whose value is a revision in decimal digits.
// The writes under the prefix up to that revision need no canary.
const AcceptedSuffix = "@accepted"

// CanaryRecordInfix is in the key of a service's record, between RolloutPrefix + its last layer and a number. The
// record says which writes are released, and who tries the others.
const CanaryRecordInfix = "canary@records/"

// Canary is a consumer that tries writes for its service. The others keep the released values until it passes.
type Canary struct {
	Name string `json:"name"`

	// State is ConsumerWaiting until it has begun, and then ConsumerTrying, also while its first checks fail. It is
	// ConsumerRefused once it has refused the keys or is sick, and ConsumerLost if it has ended before it passed.
	State string `json:"state"`

	Failing bool   `json:"failing,omitempty"` // a check has failed, it refuses the keys, or it is lost
	Failure string `json:"failure,omitempty"` // as a clause after its name. It lacks the details that the caller may not read
	Second  bool   `json:"second,omitempty"`  // it tries later writes, without those with which the first canary fails

	Waiting int64 `json:"waiting"` // how many other consumers of its service wait for it

	// Revision is that of the newest write in Keys, and Prefix has that write. An accept takes both. They are zero if
	// the caller may not read the prefix.
	Prefix   string `json:"prefix,omitempty"`
	Revision uint64 `json:"revision,omitempty"`
	Restored bool   `json:"restored,omitempty"` // they also wait because of a restore

	// FailedKeys are the failed keys of any service that an accept of Prefix and Revision would release; at most 20.
	// OverFailure says that an earlier write has failed, which the accept would release too. It is then refused.
	FailedKeys     []string `json:"failedKeys,omitempty"`
	MoreFailedKeys int64    `json:"moreFailedKeys,omitempty"` // how many are left out
	OverFailure    bool     `json:"overFailure,omitempty"`

	// Keys are those that it tries. Once it fails, they are those with which the failure began, without the keys
	// of later writes. There are at most 20, and only those that the caller may read.
	Keys     []CanaryKey `json:"keys,omitempty"`
	MoreKeys int64       `json:"moreKeys,omitempty"` // how many are left out

	// The way back to the released values is one of the next three. Canaries whose writes belong together have the same.
	Undo         []Undo    `json:"undo,omitempty"`         // all are needed, and they change no other key
	UndoKeys     []KeyUndo `json:"undoKeys,omitempty"`     // if no rollback of a tree does that; at most 20
	NoUndo       string    `json:"noUndo,omitempty"`       // why none is advised, as a clause for people
	MoreUndoKeys int64     `json:"moreUndoKeys,omitempty"` // how many UndoKeys leaves out
}

// KeyUndo says what one key must go back to.
type KeyUndo struct {
	Key     string `json:"key"`
	Version uint64 `json:"version"`        // to write again, or 0 if the key must be deleted
	Gone    bool   `json:"gone,omitempty"` // the store has lost that version, so the key needs a new value
}

// CanaryKey is a key whose newest value is not released.
type CanaryKey struct {
	Key string `json:"key"`

	// Writes has the revisions of the key's writes that are not released, the oldest first. There are at most 64,
	// the newest ones.
	Writes []uint64 `json:"writes"`

	// Released is the version of the released value, or 0 if the key doesn't exist for the other consumers. With Gone,
	// the store no longer has that value.
	Released uint64 `json:"released"`
	Gone     bool   `json:"gone,omitempty"`

	// Deleted says that the newest write has deleted the key, or has given it a TTL. That can't be repeated as an
	// urgent write.
	Deleted bool `json:"deleted,omitempty"`
}
