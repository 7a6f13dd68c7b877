package fsm

// Command is one Raft log entry of the store.
type Command struct {
	Stamp   Stamp
	Request Request
	Op      Op
}

// Stamp is what the leader adds to a command when it proposes it. If the command ends up in the
// log in another term than Term, it does not move the clock, because each leader counts time from
// the beginning of its own term.
type Stamp struct {
	Term    uint64 // the leader's
	ClockMs int64  // cluster clock
	WallMs  int64  // wall clock in Unix milliseconds; decides only whether a credential has expired
}

// Request identifies one operation of a client, however often it is sent.
type Request struct {
	ID          string
	Base        uint64 // newest revision that the caller knew when it first sent the request
	HasBase     bool
	Fingerprint [32]byte // see the function fingerprint
	Author      string   // Who.Principal
	Credential  string   // Who.Credential
	Issued      int64    // Who.Issued
	Reason      string
}

// NewCommand returns op as a command of request r, with its fingerprint.
func NewCommand(r Request, op Op) *Command {
	r.Fingerprint = fingerprint(r.Author, op)
	return &Command{Request: r, Op: op}
}

// CommandLevel is Level1.
//
// Deprecated: Use KnownLevel.
const CommandLevel = 1

// Op is an operation: one of the types below.
type Op interface {
	Kind() Kind

	// apply decides on the operation and changes the state of the batch.
	apply(b *Batch) Decision
}

// Condition is what a caller expects of a key. The zero Condition accepts everything.
type Condition struct {
	Revision uint64 // the key must be at this revision; 0 for any
	Absent   bool   // the key must not exist
	Exists   bool   // the key must exist
}

// Put writes a value.
type Put struct {
	Key         string
	Value       []byte
	ContentType string
	If          Condition
	Token       uint64 // 0 for none
	Sequence    uint64 // 0 for none; needs a token
	Schema      uint64 // revision of the schema that the value was checked against, 0 for none
}

// Delete removes a key. Its history is kept for DeletedKeptMs.
type Delete struct {
	Key      string
	If       Condition
	Token    uint64
	Sequence uint64
}

// Check is a condition on a key that a transaction does not write. It exists only in a Txn.
type Check struct {
	Key string
	If  Condition
}

// Txn applies all its operations or none.
type Txn struct {
	Resource string   // the request ID is unique there
	Tokens   []uint64 // for each fenced key, one of them must be valid
	Ops      []Op     // *Put, *Delete and *Check, each key at most once
}

// Acquire asks for a lock.
type Acquire struct {
	Resource string
	Holder   string
	LeaseID  string // a new random ID, made by the node that the caller is connected to
	Node     string // the name of that node
	TTLMs    int64
	WaitMs   int64 // how long the request may wait for the lock; 0 for not at all
	Mode     Mode
	IfToken  uint64 // grant the lock only if nobody had it since this token; 0 for no condition

	// Delegates are other principals who may use the token and the lease, at most MaxDelegates.
	Delegates []string
}

// Renew moves the deadline of a lease.
type Renew struct {
	Resource string
	LeaseID  string
	TTLMs    int64 // 0 for the same as before
}

// Release ends a lease and retires its token.
type Release struct {
	Resource string
	LeaseID  string
}

// Withdraw ends the wait of the acquire with the same request ID. If that has the lock already, it
// keeps it.
type Withdraw struct{ Resource string }

// Revoke frees a resource and refuses every token issued for it so far.
type Revoke struct {
	Resource string
	Token    uint64 // with HasToken: revoke only if this is the newest token issued for Resource
	HasToken bool
}

// Require makes a resource refuse writes without a token from now on, even if it is not fenced.
type Require struct{ Resource string }

// Touch enforces a token on its resource without writing a value.
type Touch struct {
	Resource string
	Token    uint64
}

// Report notes the highest token that an enforcement point of the resource has seen. See Point.
type Report struct {
	Resource string
	Point    string
	Token    uint64
}

// Seal makes sure that a request never takes effect, unless it already has. The command carries the
// ID of that request, and Scope is the key or resource that it was about.
type Seal struct{ Scope string }

// Tick moves the cluster clock when there are no other commands.
type Tick struct{}

// Configure replaces the settings.
type Configure struct{ Settings Settings }

// SetMember adds a member, or replaces what is known about it.
type SetMember struct {
	Member     Member
	JoinSecret string // ID of the credential with which a new node joins; empty for a member
}

// RemoveMember removes a member.
type RemoveMember struct{ Name string }

// FoundCluster gives a new store its cluster ID and first numbers. It changes nothing in a store
// that has an ID.
type FoundCluster struct {
	ClusterID string
	Above     uint64       // the first token and revision are above it
	MaxSize   int64        // Settings.MaxSize, 0 for the default
	Access    ChangeAccess // the first administrator, and whether access control is on
}

// ChangeAccess changes principals and credentials, all in one step. It first removes and then adds.
// So it can replace all secrets of a principal without knowing their IDs.
type ChangeAccess struct {
	If                uint64 // State.AccessRevision must still be this; 0 for any
	Control           Switch // switches access control; only the admin socket may switch it off
	RemovePrincipals  []string
	RemoveCredentials []string
	Principals        []Principal  // each replaces one with the same name
	Credentials       []Credential // each replaces one with the same ID
}

// Switch says whether to switch something.
type Switch uint8

// The positions of a Switch.
const (
	SwitchNone Switch = 0 // leave it as it is
	SwitchOn   Switch = 1
	SwitchOff  Switch = 2
)

// ExpireCredentials removes the credentials that have expired by a time. The leader proposes it some
// minutes later than that, so that a clock that is set back cannot revive them.
type ExpireCredentials struct{ ByMs int64 }

// Stage uploads one part of an image for a later Restore.
type Stage struct {
	Upload string // ID of the upload: the request ID of the restore
	Number uint64 // place of the part, from 0
	Data   []byte // 1 to MaxPartBytes
}

// Unstage drops all parts of an upload.
type Unstage struct{ Upload string }

// Restore replaces the contents of the store with an uploaded image.
type Restore struct {
	Upload string
	Parts  uint64   // number of parts
	Sum    [32]byte // SHA-256 of the image, for the fingerprint of the request
	Least  uint64   // new tokens and revisions are above it, and above all known ones
	Access bool     // add the principals and credentials of the image, see State.Restored

	// The image that the parts contain. It is not in the log entry. Each node reads it from
	// the parts, which are the same everywhere, before it applies the command.
	Image    *State // nil if it is damaged
	TooLarge bool   // it is larger than State.ImageLimit
}

// Audit makes every replica compare itself with the others.
type Audit struct {
	Index uint64   // of the last audit; 0 to compare nothing
	Sum   [32]byte // State.Sum of most replicas at that audit
}

// AccessScope is the scope of the request IDs of ChangeAccess.
const AccessScope = "_access"

// Scope returns the key or resource that op is about. Its request ID is unique there. Operations
// without a request have no scope.
func Scope(op Op) string {
	switch op := op.(type) {
	case *Put:
		return op.Key
	case *Delete:
		return op.Key
	case *Txn:
		return op.Resource
	case *Acquire:
		return op.Resource
	case *Renew:
		return op.Resource
	case *Release:
		return op.Resource
	case *Withdraw:
		return op.Resource
	case *Revoke:
		return op.Resource
	case *Require:
		return op.Resource
	case *Touch:
		return op.Resource
	case *Report:
		return op.Resource
	case *Seal:
		return op.Scope
	case *ChangeAccess:
		return AccessScope
	}
	return ""
}
