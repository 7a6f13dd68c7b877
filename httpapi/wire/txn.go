package wire

// Operations of a transaction.
const (
	OpPut    = "put"
	OpDelete = "delete"
	OpCheck  = "check"
)

// Txn is one or more operations. All of them take effect, or none.
type Txn struct {
	Resource string   `json:"resource"` // scope of the request ID
	Tokens   []uint64 `json:"tokens,omitempty"`
	Ops      []TxnOp  `json:"ops"`

	Unchanged []Unchanged `json:"unchanged,omitempty"` // with any of them, Ops may be empty

	Rollback bool   `json:"rollback,omitempty"` // it writes earlier values back; needs cluster level 3
	Trial    *Trial `json:"trial,omitempty"`    // only in a dry run
}

// Trial joins the dry runs of the parts of a change, so that limits apply to their sum. Send the Trial of each
// response with the next part. The parts must write different keys.
type Trial struct {
	// ExtraBytes is the length of the request ID that the parts will have. Without tokens, add that of the holder.
	ExtraBytes int `json:"extraBytes,omitempty"`

	StoreBytes int64             `json:"storeBytes,omitempty"` // that the parts so far add
	Quotas     map[string]Growth `json:"quotas,omitempty"`     // by prefix
}

// Growth is what the parts of a Trial add under a quota.
type Growth struct {
	Keys  int64 `json:"keys"`
	Bytes int64 `json:"bytes"`
}

// Unchanged is a condition on a tree: no key under Prefix was written or deleted after the revision Since.
type Unchanged struct {
	Prefix string `json:"prefix"`
	Since  uint64 `json:"since"`

	// IgnoreLeased leaves out the keys that expire. It needs cluster level 3.
	// From level 5 on, it also leaves out the records of jobs.
	IgnoreLeased bool `json:"ignoreLeased,omitempty"`
}

// TxnOp is one operation. A transaction may have only one for each key. It can have one
// condition, and a check must have one.
type TxnOp struct {
	Op          string  `json:"op"`
	Key         string  `json:"key"`
	IfRevision  *uint64 `json:"ifRevision,omitempty"` // the key must be at this revision; 0 if it must not exist
	IfExists    *bool   `json:"ifExists,omitempty"`   // whether the key must exist
	ContentType string  `json:"contentType,omitempty"`
	Value

	// Kind says what the value is in the document of its tree, such as "number". It needs cluster level 3.
	Kind string `json:"kind,omitempty"`
}

// Refusals answers a transaction with ?dry-run, which changes nothing. It has the problems that the
// transaction would get now, at most 100. If there are none, it would be applied.
type Refusals struct {
	DryRun   bool      `json:"dryRun"`
	Refusals []Problem `json:"refusals"`
	// Kinds has the kinds that schemas would choose, by key. A key that the transaction doesn't write is older
	// than its schema, and gets that kind with its next write.
	Kinds map[string]string `json:"kinds,omitempty"`

	// Only a dry run with a Trial gets these.
	Trial *Trial   `json:"trial,omitempty"`
	Trees []string `json:"trees,omitempty"` // the trees with a schema that it writes to; no other part should
	Read
}

// Committed answers a transaction. All its writes have the same revision.
type Committed struct {
	Resource string   `json:"resource"`
	Versions []uint64 `json:"versions"`          // one for each operation; 0 for a check
	Warning  string   `json:"warning,omitempty"` // see Written
	Receipt
}
