package call

// Traits say how the code around a handler treats the calls of an endpoint. Each endpoint declares
// them, so that no code has to guess from a path or from the rights that a call needs.
type Traits uint16

// The traits of endpoints.
const (
	Audited       Traits = 1 << iota // the audit log gets each change, also if its outcome is unknown
	WaitsForLock                     // with Prefer, a long wait is answered in parts
	Heartbeats                       // with Prefer, a slow answer follows signs of life
	Removal                          // it has no request ID, so a resend finds nothing to remove
	Page                             // other sites may link to it
	ConsoleCode                      // browsers may run it
	AnyQuery                         // the query is for the page, and the node ignores it
	KeepsLease                       // it may use the places that are reserved for lock holders
	ForTerraform                     // its callers send long bodies, send a password, and have their own backoff
	Probe                            // it is served under any host name
	Vital                            // it says how the node is doing, so it is served at the limits of connections and requests
	ReturnsValues                    // its handler adds the values that it sends to Call.Reads; x-values declares this trait
	TakesReports                     // consumers report with it, so the node remembers those that it refuses

	Ordinary Traits = 0

	// BeforeRouting are the traits that count for every request to the path, even one that is refused at once.
	BeforeRouting = KeepsLease | ForTerraform | Probe | Vital
)

// Is reports whether the endpoint of c has a trait.
func (c *Call) Is(trait Traits) bool { return c.Traits&trait != 0 }
