package wire

// This file keeps programs working that were written for release 0.1.0. Deprecated fields
// are at the end of their structs.

// RoutePurge accepts a POST, and changes nothing.
//
// Deprecated: The store forgets deleted keys and unused fences by itself.
const RoutePurge = "/v1/purge"

// Purged answers POST /v1/purge.
//
// Deprecated: See RoutePurge.
type Purged struct {
	Prefix    string `json:"prefix"`
	Count     uint64 `json:"count"`     // always 0
	Remaining bool   `json:"remaining"` // always false
	Receipt
}

// PointsPrefix begins Changed.Key.
//
// Deprecated: Enforcement points are not keys. Read them from LockDetail.Points.
const PointsPrefix = "_points/"

// HeaderForwarded is refused in a request, like every header that begins with Fencekv-.
//
// Deprecated: Nodes don't use it.
const HeaderForwarded = "Fencekv-Forwarded"

// CodeExternallyFenced is in no answer.
//
// Deprecated: The store accepts only its own tokens, so no other issuer can fence a resource.
const CodeExternallyFenced Code = "externally_fenced"
