package wire

const (
	// TypeEncryptedBackup is the type of a backup inside an age file. A node that encrypts its backups sends a
	// plain one only to a caller that accepts nothing but TypeBytes.
	TypeEncryptedBackup = "application/vnd.age"

	// HeaderDisk names the file system on which the caller will save a backup. It may be that of a node's data.
	HeaderDisk = "Fence-Disk"

	// HeaderRecipients lists the public keys for which a node encrypts its backups, also on a plain one.
	HeaderRecipients = "Fence-Recipients"

	// RecipientsLost is the value of HeaderRecipients if the node has lost its key file together with its data.
	RecipientsLost = "lost"
)

// In the header Prefer, these let a restore drop a protection that the backup's cluster had. They are no
// query parameters, because nodes refuse those that they don't know.
const (
	PreferAllowOpen      = "allow-open"       // the cluster may be without access control
	PreferAllowPlainDisk = "allow-plain-disk" // its members may be without encryption
)

// Restoration says what a restore changed, or would change.
type Restoration struct {
	ImageCluster  string `json:"imageClusterId"`
	ImageEpoch    uint64 `json:"imageEpoch"`
	ImageRevision uint64 `json:"imageRevision"`
	ImageToken    uint64 `json:"imageToken"`

	Epoch          uint64 `json:"epoch"`
	EpochBefore    uint64 `json:"epochBefore"`
	Above          uint64 `json:"above"` // all new revisions and tokens are above this number
	RevisionBefore uint64 `json:"revisionBefore"`
	TokenBefore    uint64 `json:"tokenBefore"`
	Floor          uint64 `json:"floor"` // tokens below this one are stale everywhere from now on
	FloorBefore    uint64 `json:"floorBefore"`

	Added   uint64 `json:"keysAdded"` // compared with the store before the restore
	Changed uint64 `json:"keysChanged"`
	Removed uint64 `json:"keysRemoved"`
	Locks   uint64 `json:"locksEnded"`
	Waiters uint64 `json:"waitersEnded"`

	// Only if principals and credentials were taken from the image.
	Principals  uint64 `json:"principalsAdded,omitzero"`
	Credentials uint64 `json:"credentialsAdded,omitzero"`
}

// Restored answers a restore.
type Restored struct {
	*Restoration
	Receipt
}

// Forecast answers a restore with ?dry-run, which changes nothing.
type Forecast struct {
	DryRun bool `json:"dryRun"`
	*Restoration
	Node string        `json:"node"`
	Keys *ForecastKeys `json:"keys,omitempty"`
}

// ForecastKeys names the keys that a restore would change, up to 1,000 of each kind. It leaves out those that
// expire, because they all end.
type ForecastKeys struct {
	Changed []string `json:"changed,omitempty"`
	Removed []string `json:"removed,omitempty"`
	Added   []string `json:"added,omitempty"`
	More    int64    `json:"more,omitempty"`   // how many are beyond the limit
	Hidden  int64    `json:"hidden,omitempty"` // how many others the caller may not read
}
