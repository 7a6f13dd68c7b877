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
}

// Unchanged is a condition on a tree: no key under Prefix was written or deleted after the revision Since.
type Unchanged struct {
	Prefix string `json:"prefix"`
	Since  uint64 `json:"since"`

	// IgnoreLeased leaves out the keys that expire. It has no effect below cluster level 3, and nodes
	// before 0.4.0 refuse it.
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

	// Kind says what the value is in the document of its tree, such as "number". It has no effect below
	// cluster level 3, and nodes before 0.4.0 refuse it.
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
	Read
}

// Committed answers a transaction. All its writes have the same revision.
type Committed struct {
	Resource string   `json:"resource"`
	Versions []uint64 `json:"versions"`          // one for each operation; 0 for a check
	Warning  string   `json:"warning,omitempty"` // see Written
	Receipt
}
