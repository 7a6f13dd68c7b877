package fsm

// Fence is what the store remembers about the tokens of one resource: a key, or a prefix ending
// in "/". It outlives the locks on the resource. A Fence in a State never changes, it is
// replaced. Don't compare pointers, because a fence with a renewed lock is returned as a copy.
type Fence struct {
	Resource string
	MaxToken uint64 // highest token enforced here: a write with a lower one is refused
	Issued   uint64 // newest token issued for this resource; in mode write it is above MaxToken until its first write

	// IssuedUnder is the newest token issued for a resource under this prefix since the fence
	// exists. It tells an acquire with IfToken in constant time that somebody else has held a
	// part of the tree.
	IssuedUnder uint64

	// KeptUntilMs is the earliest time on the cluster clock at which the fence may be forgotten.
	// It never moves back. See fenceInUse for what else keeps a fence.
	KeptUntilMs int64

	Enforced *Enforcement  // what raised MaxToken last; nil while MaxToken is 0
	Tokens   []IssuedToken // issued here and not below MaxToken; oldest first, at most MaxValidTokens
	Points   []Point       // by name, at most MaxPoints
	Sequence *Sequence     // nil until a write carries a sequence number
	Lock     *Lock         // nil while nobody holds the resource
}

// IssuedToken is a token this store issued for a resource.
type IssuedToken struct {
	Token    uint64
	Holder   string
	Released bool  // the holder gave the lock back, or its key was deleted, so the token may not write any more
	EndMs    int64 // time on the cluster clock from which it may not write; 0 while its lease runs

	// Principal may use the token, and so may Delegates. It is empty if access control was off.
	Principal string
	Delegates []string
}

// valid reports whether the token may still write.
func (i IssuedToken) valid(clockMs int64) bool {
	return !i.Released && (i.EndMs == 0 || clockMs < i.EndMs)
}

// Point is an enforcement point: another store that checks the tokens of a resource itself. It
// reports the highest token it has seen.
type Point struct {
	Name     string
	Token    uint64
	Revision uint64 // of the report
	WallMs   int64  // leader's wall clock, only shown
}

// Cause says what kind of event raised a maxToken.
type Cause uint8

// The causes. Their numbers are part of the snapshot format.
const (
	CauseIssue    Cause = 1 // a grant in mode issue
	CauseWrite    Cause = 2 // the first write with a newer token
	CauseRevoke   Cause = 3 // an administrator's revoke
	CauseDisplace Cause = 4 // a ninth token issued in mode write
	CauseRestore  Cause = 5 // a restore
)

var causeNames = [...]string{
	CauseIssue: "issue", CauseWrite: "write", CauseRevoke: "revoke",
	CauseDisplace: "displace", CauseRestore: "restore",
}

// String returns the name of the cause in JSON.
func (c Cause) String() string {
	if int(c) < len(causeNames) {
		return causeNames[c]
	}
	return ""
}

// Enforcement is the evidence for a maxToken: who raised it, when and how.
type Enforcement struct {
	Resource  string // where the token is enforced: the refused key, or a prefix of it
	Token     uint64
	Holder    string
	RequestID string // of the write, revoke or restore; empty for a grant, because it is secret (see Lock)
	Revision  uint64
	WallMs    int64 // leader's wall clock in Unix milliseconds, only shown
	Cause     Cause
}

// Sequence is the newest write with a sequence number under one token. Remembering just this one
// is enough to apply each numbered write once and in order.
type Sequence struct {
	Token       uint64
	Number      uint64
	Fingerprint [32]byte
	Key         string
	Revision    uint64
	Version     uint64
	Created     bool
}

// Mode says from when on the previous holder's writes are refused.
type Mode uint8

// The modes of a grant.
const (
	ModeIssue Mode = 0 // from the grant on
	ModeWrite Mode = 1 // from the new holder's first write on
)

// String returns the name of the mode in JSON.
func (m Mode) String() string {
	if m == ModeWrite {
		return "write"
	}
	return "issue"
}

// Lock is a lock that is held now.
type Lock struct {
	Holder      string
	LeaseID     string // secret: whoever knows it may renew and release the lock
	RequestID   string // of the acquire; secret too, because sending that acquire again returns LeaseID
	Fingerprint [32]byte
	Revision    uint64 // of the grant
	Token       uint64
	Mode        Mode
	Continuity  bool // nobody else held the resource since the holder's last token
	TTLMs       int64
	DeadlineMs  int64 // time on the cluster clock
	GrantedMs   int64
	WallMs      int64 // of the grant, only shown

	// The newest renewal, so that a resend gets the same answer. It is kept here because
	// renewals are so frequent that their request records would push out those of writes.
	RenewID         string
	RenewTTLMs      int64
	RenewDeadlineMs int64
}

// lockRecord returns the request record of the acquire for scope that got the lock. The stored
// record may already be gone, because a lease can last longer than request records do.
func (f *Fence) lockRecord(scope string) *Record {
	l := f.Lock
	return &Record{
		Key: recordKey(scope, l.RequestID), Op: KindAcquire, Verdict: VerdictApplied, Fingerprint: l.Fingerprint,
		Principal: f.lockToken().Principal, Revision: l.Revision, Token: l.Token, AtMs: l.GrantedMs,
		More: &RecordMore{Holder: l.Holder},
	}
}

// lockToken returns the token of the lock, or a zero one if there is no lock. It is the newest of
// Tokens, because nothing can enforce a newer one while the lock is held.
func (f *Fence) lockToken() IssuedToken {
	if n := len(f.Tokens); f.Lock != nil && n > 0 {
		return f.Tokens[n-1]
	}
	return IssuedToken{}
}

// Waiter is an acquire that waits in the queue of a resource.
type Waiter struct {
	Resource    string
	Order       uint64 // revision at which it joined the queue; the lowest is served first
	RequestID   string
	Fingerprint [32]byte
	Holder      string
	LeaseID     string // the ID its lease will have
	TTLMs       int64
	DeadlineMs  int64 // time on the cluster clock at which it stops waiting
	Mode        Mode
	Node        string // node that the caller is connected to

	// The caller, see Who, and the delegates that the lock will have.
	Principal  string
	Credential string
	Issued     int64
	Delegates  []string
}

func (w *Waiter) wait() Wait { return Wait{w.Resource, w.RequestID} }
