package wire

// Cluster lists the members. It answers GET /v1/cluster, and changes of members.
type Cluster struct {
	ClusterID string   `json:"clusterId"`
	Leader    string   `json:"leader,omitempty"` // name
	Term      uint64   `json:"term"`
	Members   []Member `json:"members"`
	Node      string   `json:"node"`
}

// Member is one node of the cluster.
type Member struct {
	Name        string `json:"name"`
	ServerID    string `json:"serverId"`
	HTTPAddress string `json:"httpAddress"`
	RaftAddress string `json:"raftAddress"`
	Build       string `json:"build,omitempty"`
	Voter       bool   `json:"voter"`
	Leader      bool   `json:"leader"`
	KnownLevel  uint64 `json:"knownLevel,omitempty"` // of its build; absent until it has announced itself
	Replica     bool   `json:"replica,omitempty"`    // it gets no vote until it is promoted
}

// Promote asks the leader to give a replica a vote.
type Promote struct {
	Name string `json:"name"`
}

// Transfer asks the leader to let another node lead.
type Transfer struct {
	To string `json:"to,omitempty"` // name of a voter; empty for any
}

// PreferAnyStatus in the header Prefer asks for the status even of a node that serves no clients, because
// it may be a second cluster. Without it, such a node responds with not_ready.
const PreferAnyStatus = "any-status"

// PreferStandby in the header Prefer of an Upgrade says that the client needs the link only if another node fails. Until
// its first call, the node keeps it open although it is idle, but closes it if another connection needs its place.
const PreferStandby = "standby"

// Status is what one node knows without asking the others. It answers GET /v1/status.
type Status struct {
	Name          string   `json:"name"`
	ServerID      string   `json:"serverId"`
	ClusterID     string   `json:"clusterId"`
	Role          string   `json:"role"`
	Build         string   `json:"build"`
	Term          uint64   `json:"term"`
	AppliedIndex  uint64   `json:"appliedIndex"`
	CommitIndex   uint64   `json:"commitIndex"`
	LastContactMs int64    `json:"lastContactMs"`
	LeaderName    string   `json:"leaderName,omitempty"`
	LeaderAddress string   `json:"leaderAddress,omitempty"`
	Revision      uint64   `json:"revision"`
	Token         uint64   `json:"token"` // the latest that was issued for any resource
	Floor         uint64   `json:"floor"` // tokens below this one are stale everywhere
	Epoch         uint64   `json:"epoch"`
	Horizon       uint64   `json:"horizon"`
	RequestWindow int64    `json:"requestWindowMs"` // for how long the resend of a new request does not run again
	ClockMs       int64    `json:"clockMs"`
	Counts        Counts   `json:"counts"`
	Sizes         *Sizes   `json:"sizes,omitempty"`
	Settings      Settings `json:"settings"`
	Limits        Limits   `json:"limits"`
	FreeSpace     uint64   `json:"freeSpace"`   // bytes for the data directory; 0 if the node does not check
	StorageLow    bool     `json:"storageLow"`  // FreeSpace is below --storage-low
	StorageMark   uint64   `json:"storageMark"` // --storage-low, in bytes
	AccessControl bool     `json:"accessControl"`
	Insecure      bool     `json:"insecure"`         // serves a network with --insecure-allow-plaintext
	Backup        *Backup  `json:"backup,omitempty"` // absent if the node makes no backups

	// Nodes of level 1 send neither.
	Level      uint64 `json:"level,omitempty"`      // of the cluster
	KnownLevel uint64 `json:"knownLevel,omitempty"` // the highest that this node's build knows

	// RequestLimit replaces Settings.MaxRequests as the limit of Counts.Requests, while some records are short.
	RequestLimit int64 `json:"requestLimit,omitempty"`

	Members           []Member         `json:"members"`
	LogWrites         LogWrites        `json:"logWrites"`
	WallClock         WallClock        `json:"wallClock"`
	CertificateEndsMs map[string]int64 `json:"certificateEndsMs,omitempty"` // Unix time, for the ports http and raft

	Expiring      []Expiry `json:"expiring,omitzero"`       // the first 20 credentials that need a renewal; nil without access control
	ExpiringCount int      `json:"expiringCount,omitempty"` // all of them

	Troubles []Trouble `json:"troubles,omitempty"`

	// AuditReads are the prefixes whose reads this node writes to its audit log. The empty one covers all keys.
	AuditReads []string `json:"auditReads,omitempty"`

	// AuditLog says whether the node has an audit log.
	AuditLog *bool `json:"auditLog,omitempty"`

	// SettingProblems are the settings that don't protect what they seem to.
	SettingProblems []SettingProblem `json:"settingProblems,omitempty"`

	// FoundsAlone is set on one of several members that would found a new cluster if it lost its data.
	FoundsAlone bool `json:"foundsAlone,omitempty"`

	// EncryptedTo is the public key of the key that opens the node's data directory. It is empty for a plain one.
	EncryptedTo string `json:"encryptedTo,omitempty"`

	// Encrypted says whether the data directory is.
	Encrypted *bool `json:"encrypted,omitempty"`
}

// Trouble is a lasting condition of a node.
type Trouble struct {
	Kind    string `json:"kind"` // such as connections or member
	Message string `json:"message"`
	Advice  string `json:"advice"`
	AgeMs   int64  `json:"ageMs"`
}

// SettingProblem is a setting of a node that was given, but may not protect anything.
type SettingProblem struct {
	Setting string `json:"setting"` // such as encryption-key-file
	Problem string `json:"problem"` // such as SettingEmpty
	Message string `json:"message"`
	Advice  string `json:"advice"`
}

// The values of SettingProblem.Problem.
const (
	SettingEmpty  = "empty"
	SettingQuoted = "quoted" // a path or a prefix has quotes or spaces that a shell would have removed
	SettingNoKey  = "no-key" // an audited prefix covers none
)

// LogWrites says how long a node's log writes took in the last 30 seconds, including their fsync.
type LogWrites struct {
	Count     int64 `json:"count"`
	TypicalUs int64 `json:"typicalUs"`
	SlowestUs int64 `json:"slowestUs"`
}

// WallClock describes the clock of a node's machine.
type WallClock struct {
	NowMs         int64  `json:"nowMs"`                // Unix time
	Steps         uint64 `json:"steps"`                // how often it has jumped since the node started
	LastStepMs    int64  `json:"lastStepMs,omitempty"` // negative if it was set back
	LastStepAgoMs int64  `json:"lastStepAgoMs,omitempty"`
}

// ShortStatus is the part of Status for callers without the right to read metrics.
type ShortStatus struct {
	Name     string `json:"name"`
	Revision uint64 `json:"revision"`
	ClockMs  int64  `json:"clockMs"`
	Limits   Limits `json:"limits"`
	Floor    uint64 `json:"floor"`           // 0 until the first restore
	Level    uint64 `json:"level,omitempty"` // of the cluster

	// Encrypted is as in Status. Only callers who may back up or restore get it.
	Encrypted *bool `json:"encrypted,omitempty"`
}

// Backup describes the backups that a node makes on its own.
type Backup struct {
	IntervalMs int64  `json:"intervalMs"`
	LastAt     string `json:"lastAt,omitempty"` // of the newest backup that was verified, and copied if there is a --backup-command
	Revision   uint64 `json:"revision,omitempty"`
	Bytes      int64  `json:"bytes,omitempty"`
	Failures   uint64 `json:"failures"`
	Failed     string `json:"failed,omitempty"` // why the latest attempt failed
	Encrypted  bool   `json:"encrypted,omitempty"`
}

// Counts say how much is in the store.
type Counts struct {
	Keys       int64 `json:"keys"`
	Tombstones int64 `json:"tombstones"`
	Fences     int64 `json:"fences"`
	Locks      int64 `json:"locks"`
	Waiters    int64 `json:"waiters"`
	Requests   int64 `json:"requests"`
	Events     int64 `json:"events"`

	Bytes        int64 `json:"bytes"`        // limited by maxSize
	RequestBytes int64 `json:"requestBytes"` // of request records, which have their own limit
}

// Sizes divides Counts.Bytes by what uses them.
type Sizes struct {
	Keys     int64 `json:"keys"`     // with their TTLs and the few earlier values that every key has
	Retained int64 `json:"retained"` // values and deleted keys that only a retention keeps
	Fences   int64 `json:"fences"`   // with the locks that are held, and the marks of require
	Waiters  int64 `json:"waiters"`  // with the values and slots that acquires have asked for
}

// Settings are the limits that the operator chose for the whole cluster.
type Settings struct {
	RequestRetentionMs int64 `json:"requestRetentionMs"`
	MaxRequests        int64 `json:"maxRequests"`
	History            int64 `json:"history"`
	MaxValue           int64 `json:"maxValue"` // bytes
	MaxSize            int64 `json:"maxSize"`  // bytes of the whole store
}

// Limits are the limits for requests. Only MaxValueBytes can be changed, with Settings.MaxValue.
type Limits struct {
	MaxKeyBytes    int   `json:"maxKeyBytes"`
	MaxValueBytes  int64 `json:"maxValueBytes"`
	MaxTxnOps      int   `json:"maxTxnOps"`
	MaxTxnBytes    int   `json:"maxTxnBytes"`
	MaxReasonBytes int   `json:"maxReasonBytes"`
	MaxPastBytes   int   `json:"maxPastBytes"` // all earlier values of a key together
	MaxHolderBytes int   `json:"maxHolderBytes"`
	MinTTLMs       int   `json:"minTtlMs"`
	MaxTTLMs       int   `json:"maxTtlMs"`
	MaxWaitMs      int   `json:"maxWaitMs"`
	MaxPage        int   `json:"maxPage"`
	MaxWatchers    int   `json:"maxWatchers"` // of this node
}
