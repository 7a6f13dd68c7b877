package fsm

// Outcome says how a command ended.
type Outcome uint8

// The outcomes. Their numbers are part of the snapshot format.
const (
	OutcomeApplied  Outcome = 1
	OutcomeReplayed Outcome = 2 // a resend, which got the answer of the first time
	OutcomeRefused  Outcome = 3
	OutcomeWaiting  Outcome = 4 // in the queue for a lock; a later command decides
)

var outcomeNames = [...]string{
	OutcomeApplied: "applied", OutcomeReplayed: "replayed",
	OutcomeRefused: "refused", OutcomeWaiting: "waiting",
}

// String returns the name of the outcome in JSON.
func (o Outcome) String() string {
	if int(o) < len(outcomeNames) {
		return outcomeNames[o]
	}
	return ""
}

// Decision is what Apply says about a command. The HTTP answer, the evidence log and the metrics
// are all made from it. Which fields are set depends on Code.
type Decision struct {
	Op          Kind
	Outcome     Outcome
	Code        Code
	Resource    string // the key or resource that the command was about, see Scope
	Key         string // the key that decided, if it is not Resource
	RequestID   string
	Fingerprint [32]byte
	Revision    uint64 // of the change; for a refusal, the newest one of the store at the time
	ClockMs     int64  // cluster clock
	WallMs      int64  // leader's wall clock in Unix milliseconds, only shown

	// Writes.
	Version  uint64
	Created  bool
	Versions []uint64 // of a transaction's keys, in order; 0 for a check
	FailedOp int64    // index of the operation that refused a transaction

	// Tokens.
	Token      uint64       // that the command carried, or was granted
	MaxToken   uint64       // enforced on the resource after the decision
	Issued     uint64       // newest token issued for the resource
	IssuedFor  string       // resource of a token that was issued for something else
	EnforcedBy *Enforcement // why the token is refused
	Applied    *Applied     // set if an earlier copy of a refused request took effect

	// Locks.
	Holder      string
	LeaseID     string // only for the request that got the lock, never in the evidence log
	TTLMs       int64
	DeadlineMs  int64 // time on the cluster clock
	RemainingMs int64
	Mode        Mode
	Continuity  bool
	Ahead       int64 // number of waiters before this one

	// Other refusals.
	Current  uint64 // revision of the key whose condition failed, 0 if it does not exist
	Expected uint64 // the next sequence number
	Limit    string // name of the limit that would be exceeded
	Bound    int64  // its value
	Right    Right  // one of these is missing on Key

	// Horizon is set if nobody knows whether an earlier copy of the request took effect: it was
	// first sent before this revision, so its record may have been dropped.
	Horizon uint64

	Restored *Restoration

	// Each has the decisions on Renewals, in order. It is not encoded: each caller gets only its own.
	Each []Decision

	// Who asked for it, and why. Only in the evidence log, and only if somebody asked.
	Author string
	Reason string

	// Names are the principals, credentials or members that administration changed, but at most
	// 32 of them. Only in the evidence log.
	Names []string

	// Person has asked for it, in the role Author. Only in the evidence log, and from Level5 on.
	Person PersonRef

	// PromisedUntilMs is the time on the cluster clock before which the request can't run again. It is 0 below
	// Level6, in the evidence log, and if the store remembers nothing of the request.
	PromisedUntilMs int64 `json:",omitempty"`

	// Repeated says that the refusal of a condition comes from the record of an earlier copy. It only informs the
	// caller, so it needs no level, and is neither in the evidence log nor in the frozen results.
	Repeated bool `json:"-"`
}

// Applied tells a caller whose token is refused that its write took effect earlier.
type Applied struct {
	Revision uint64
	Version  uint64
	Token    uint64
}

// Member is what the cluster knows about one of its nodes.
type Member struct {
	Name        string
	ServerID    string // Raft server ID: name, "-", instance ID
	HTTPAddress string // base URL, e.g. http://127.0.0.1:8700
	RaftAddress string // host:port
	Moves       uint64 // how often RaftAddress has changed, so that a newer record can be told from an older one
	Build       string // version of its binary
	Format      uint64 // KnownLevel of its build; 0 until the node has announced itself
}

// HasRun reports whether the node has run as a member. If not, it may have lost the answer to its
// request to join.
func (m *Member) HasRun() bool { return m.Format != 0 }
