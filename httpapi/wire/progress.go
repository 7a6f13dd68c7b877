package wire

// States of a WriteProgress.
const (
	WriteUnwatched = "unwatched" // no consumer reports that it follows the keys
	WriteSpreading = "spreading" // some consumers lack it, and are expected to get it
	WriteArrived   = "arrived"   // all consumers have it
	WriteRefused   = "refused"   // its canary has refused it, is sick with it, or has ended with it
	WriteBlocked   = "blocked"   // the consumers that lack it can't take it until somebody helps
)

// WriteProgress says which consumers have one write. It answers GET /v1/rollouts/{key or prefix}?write=REVISION.
type WriteProgress struct {
	State   string `json:"state"`
	Summary string `json:"summary"` // in whole sentences, for people
	Now     bool   `json:"now,omitempty"`
	Deleted bool   `json:"deleted,omitempty"` // one of its keys is now deleted, or has a TTL

	Consumers int64    `json:"consumers"`         // that follow one of its keys
	Have      int64    `json:"have"`              // of those: they run it, or a later write of the same keys
	Failing   int64    `json:"failing,omitempty"` // of those that have it: their health check fails
	Trying    int64    `json:"trying,omitempty"`  // of the others: they have got it, and have no result yet
	Lacking   []string `json:"lacking,omitempty"` // names of at most 10 of those who don't have it

	Canaries []Canary `json:"canaries,omitempty"` // that try it, or that block it
	Undo     []Undo   `json:"undo,omitempty"`     // if it is refused or blocked, the way back to the released values
	Advice   []Advice `json:"advice,omitempty"`
	Read
}
