package wire

import "encoding/json"

// Config answers GET /v1/config. It has the merged document that a consumer may run now, and what its
// ConsumerReport needs.
type Config struct {
	Document json.RawMessage   `json:"document"`
	Origins  map[string]string `json:"origins,omitempty"` // the layer of each key, by its name without the prefix

	// Digest is equal exactly if Document is. It is a hash of the values, so keep it out of logs.
	Digest string `json:"digest"`
	// ETag is for If-None-Match. It also changes if only the report must. Proxies may change the header.
	ETag string `json:"etag"`

	Store    string   `json:"store"`    // see HeaderStore
	Revision uint64   `json:"revision"` // of the store
	Held     []uint64 `json:"held"`     // see Admission

	// Canary says that the layers have a change which stages still hold back from others. Don't cache the
	// document then, because a process that starts from the cache is not admitted.
	Canary bool `json:"canary,omitempty"`
	// SkipTrying says that nothing depends on the report ConsumerTrying. The consumer may use the document at once,
	// and report only the result.
	SkipTrying bool `json:"skipTrying,omitempty"`
	// ReportAfterMs is how long the report ConsumerHealthy should wait, so that the rest of a fleet gets the document
	// first. No other report waits, and neither does the next poll. It comes only with PreferLateReport and SkipTrying.
	ReportAfterMs int64 `json:"reportAfterMs,omitempty"`
}

// PreferLateReport in the header Prefer of GET /v1/config says that the consumer obeys Config.ReportAfterMs.
const PreferLateReport = "late-report"
