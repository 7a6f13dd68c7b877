package wire

// Decision is an entry of the evidence log: a refusal, an event of a lock, or a change by an
// administrator.
type Decision struct {
	Seq     uint64   `json:"seq"`   // rises by one with each entry, and jumps at a restore
	Index   uint64   `json:"index"` // Raft index of the command
	Op      string   `json:"op"`
	Code    Code     `json:"code"`
	Outcome Outcome  `json:"outcome"`          // applied or refused
	Author  string   `json:"author,omitempty"` // of the request that caused it; absent if nobody did, for example when a lease ended
	Person  Person   `json:"person,omitzero"`
	Reason  string   `json:"reason,omitempty"`
	Names   []string `json:"names,omitempty"` // principals, credentials or members that changed

	Write bool `json:"write,omitempty"` // Op changes keys or fences, so a token is the one that the caller sent
	Late  bool `json:"late,omitempty"`  // a write was refused, because its token was not valid for the key

	Facts
}

// Decisions is a page of the evidence log, newest first, or oldest first with order=asc. It answers
// GET /v1/decisions.
type Decisions struct {
	Decisions []Decision `json:"decisions"`
	Next      uint64     `json:"next,omitempty"`   // send it as `before`, or as `after` with order=asc, to get the next page; absent on the last
	Newest    uint64     `json:"newest"`           // seq of the newest entry of the whole log; send it as `after` to poll
	Missed    uint64     `json:"missed,omitempty"` // with `after`: entries in the range of this page that are no longer kept
	Read
}
