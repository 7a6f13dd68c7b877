package wire

// ClusterHealth says how all members are doing. It answers GET /v1/cluster/health.
type ClusterHealth struct {
	Members []MemberHealth `json:"members"`
	Node    string         `json:"node"` // asked the others
}

// MemberHealth is what one member says about itself.
type MemberHealth struct {
	Member
	Health  string            `json:"health"`
	Status  *Status           `json:"status,omitempty"`  // only if it is ready or not_ready
	Traffic *Traffic          `json:"traffic,omitempty"` // likewise
	Lag     map[string]uint64 `json:"lag,omitempty"`     // from a leader: committed entries that the others have not stored
}

// The values of MemberHealth.Health.
const (
	HealthReady       = "ready"       // as in GET /readyz
	HealthNotReady    = "not_ready"   // likewise
	HealthUnknown     = "unknown"     // it runs but does not say, for example because it has just started
	HealthUnreachable = "unreachable" // from the node that asked
)

// Traffic counts what a node has done since its start. Only one node counts each request.
type Traffic struct {
	Reads     Histogram `json:"reads"`  // of keys
	Writes    Histogram `json:"writes"` // all requests for a change, including those of locks
	LogWrites Histogram `json:"logWrites"`
	Grants    uint64    `json:"grants"`
	Refusals  uint64    `json:"refusals"`
	BoundsMs  []float64 `json:"boundsMs"` // of the histograms
}

// Histogram counts what took at most each of Traffic.BoundsMs. One more number at the end counts all.
type Histogram []uint64
