package wire

import "strconv"

// This file keeps programs working that were written for the release 0fc8240. Deprecated fields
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

func (c *Changed) appendDeprecated(to []byte) []byte {
	if c.Key != "" {
		to = appendString(append(to, `,"key":`...), c.Key)
	}
	if c.Version != 0 {
		to = strconv.AppendUint(append(to, `,"version":`...), c.Version, 10)
	}
	if c.Created != nil {
		to = strconv.AppendBool(append(to, `,"created":`...), *c.Created)
	}
	return to
}
