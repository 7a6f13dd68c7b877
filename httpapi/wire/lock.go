package wire

// Acquire asks for a lock.
type Acquire struct {
	Holder    string   `json:"holder"`              // a name for people, 1 to 256 bytes
	TTLMs     int64    `json:"ttlMs"`               // 1 second to 24 hours
	WaitMs    int64    `json:"waitMs,omitempty"`    // up to 24 hours; 0 does not wait
	Fence     string   `json:"fence,omitempty"`     // issue (default) or write: what makes earlier tokens stale, the grant or the first write
	IfToken   uint64   `json:"ifToken,omitempty"`   // only if nobody else got the lock since this token
	Delegates []string `json:"delegates,omitempty"` // other principals who may use the token and the lease

	// The fields below need cluster level 2.

	Slots int64 `json:"slots,omitempty"` // take the lowest free one of RESOURCE0/, RESOURCE1/ and so on

	// Key gets the value with the grant, and is deleted when the lease ends. With Slots, it is the name in
	// the slot. Default: the resource, if there is a value.
	Key         string  `json:"key,omitempty"`
	Value       *string `json:"value,omitempty"` // see the type Value
	ValueBase64 *[]byte `json:"valueBase64,omitempty"`
	ContentType string  `json:"contentType,omitempty"`
	IfRevision  *uint64 `json:"ifRevision,omitempty"` // as in TxnOp
	IfExists    *bool   `json:"ifExists,omitempty"`
	Replace     bool    `json:"replace,omitempty"` // take the place of a lease that has Replace too
}

// SetValue sets the value of the key. It doesn't copy data, which must not change any more.
func (a *Acquire) SetValue(data []byte) {
	v := MakeValue(data)
	a.Value, a.ValueBase64 = v.Value, v.ValueBase64
}

// TTLHolder is the holder of the lease of a value with a TTL. It is the same for all callers, so that
// another process can repeat the request.
const TTLHolder = "put with a TTL"

// Granted answers an acquire. Whoever knows the lease ID can renew and release the lock, so no
// other answer has it.
type Granted struct {
	Resource    string `json:"resource"`
	Holder      string `json:"holder"`
	Token       uint64 `json:"token"`
	LeaseID     string `json:"leaseId"`
	TTLMs       int64  `json:"ttlMs"`
	RemainingMs int64  `json:"remainingMs"` // of the lease
	Fence       string `json:"fence"`
	MaxToken    uint64 `json:"maxToken"`
	Continuity  bool   `json:"continuity,omitempty"`
	KeyPending  bool   `json:"keyPending,omitempty"` // the first renewal writes the key, see PreferConfirm
	Receipt
}

// PreferConfirm in the header Prefer of an acquire with a key says that the caller renews at once if
// the response has KeyPending. The key then never appears for a caller that died while it waited.
const PreferConfirm = "confirm-grant"

// Renew extends a lease.
type Renew struct {
	LeaseID string `json:"leaseId"`
	TTLMs   int64  `json:"ttlMs,omitempty"` // 0 keeps the length of the lease
}

// Renewed answers a renew.
type Renewed struct {
	Resource    string `json:"resource"`
	Holder      string `json:"holder,omitempty"`
	Token       uint64 `json:"token"`
	TTLMs       int64  `json:"ttlMs"`
	RemainingMs int64  `json:"remainingMs"`
	MaxToken    uint64 `json:"maxToken,omitempty"`
	Receipt
}

// Release ends a lease. Its token is refused from then on.
type Release struct {
	LeaseID string `json:"leaseId"`
}

// Changed answers release, revoke, require, touch, and the report of an enforcement point.
type Changed struct {
	Resource string `json:"resource"`
	Code     string `json:"code"` // released, revoked, required, touched or reported
	Holder   string `json:"holder,omitempty"`
	Token    uint64 `json:"token,omitempty"` // of the lease that ended
	MaxToken uint64 `json:"maxToken,omitempty"`
	Receipt
}

// Lock describes the lock of a resource.
type Lock struct {
	Resource    string       `json:"resource"`
	Held        bool         `json:"held"`
	Holder      string       `json:"holder,omitempty"`
	Token       uint64       `json:"token,omitempty"` // of the lease
	Fence       string       `json:"fence,omitempty"`
	TTLMs       int64        `json:"ttlMs,omitempty"`
	RemainingMs int64        `json:"remainingMs,omitempty"`
	GrantedAt   string       `json:"grantedAt,omitempty"`
	Issued      uint64       `json:"issued"`   // the latest token
	MaxToken    uint64       `json:"maxToken"` // tokens below this one are refused, because of this lock or one that covers it
	EnforcedBy  *Enforcement `json:"enforcedBy,omitempty"`
	Required    bool         `json:"required,omitempty"` // writes need a token even if the resource was never locked
	Waiting     int          `json:"waiting"`
	Key         string       `json:"key,omitempty"` // that is deleted when the lease ends
}

// LockDetail answers GET /v1/locks/{resource}.
type LockDetail struct {
	Lock
	Tokens   []IssuedToken `json:"tokens"`   // not below MaxToken
	Points   []Point       `json:"points"`   // other stores that compare the tokens
	Waiters  []Waiter      `json:"waiters"`  // the next one first, at most MaxPage
	Refusals []Decision    `json:"refusals"` // newest first, at most 20
	Read
}

// IssuedToken is a token of a lock that is still known. A retired token is refused, because its
// lock was released.
type IssuedToken struct {
	Token   uint64 `json:"token"`
	Holder  string `json:"holder,omitempty"`
	Retired bool   `json:"retired,omitempty"`
}

// Point is an enforcement point: another store, such as a database, that compares the tokens
// itself. Token is the highest one it has reported. Until it reports a new token, a late worker
// with an older one may still write there.
type Point struct {
	Point    string `json:"point"`
	Token    uint64 `json:"token"`
	Revision uint64 `json:"revision"` // of the report
	At       string `json:"at"`
}

// Waiter is an acquire in the queue of a resource.
type Waiter struct {
	Holder      string `json:"holder"`
	TTLMs       int64  `json:"ttlMs"`
	RemainingMs int64  `json:"remainingMs"` // until the wait is over
	Fence       string `json:"fence"`
	Node        string `json:"node,omitempty"` // the node that the caller is connected to
}

// Locks is a page of locks in order of resource. It answers GET /v1/locks.
type Locks struct {
	Locks []Lock `json:"locks"`
	Next  string `json:"next,omitempty"`
	Read
}

// Fenced answers GET /v1/fenced/{key}.
type Fenced struct {
	Fenced   bool `json:"fenced"`             // a write to the key needs a token
	Required bool `json:"required,omitempty"` // because of a require, so a writer must not take a lock that nobody asked for
	Read
}
