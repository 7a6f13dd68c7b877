package contract

import (
	"encoding/json"
	"net/http"
	"strconv"
	"strings"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// noEffect is what a node says about its own copy of a request. No release has these words, so a client
// can't pass by looking for them.
const noEffect = "It had no effect."

// revisionAt returns the revision of the store, which counts milliseconds. So a base shows its age.
func revisionAt(ms float64) int { return 1000 + int(ms) }

// play returns the response of a try that ends at the time atMs. A lease in it lasts for ttlMs.
func play(t try, atMs float64, ttlMs int) reply {
	r := reply{AfterMs: t.options.number("takes"), Headers: map[string]string{}}
	switch status, err := strconv.Atoi(t.response); {
	case err == nil:
		r.Status, r.Body, r.Headers["Location"] = status, "<h1>A proxy</h1>", "/elsewhere"
	case t.response == "down" || t.response == "untrusted" || t.response == "cut":
		r.Fault = t.response
	case t.response == "silence":
		r.AfterMs, r.Fault = 1e9, "cut"
	default:
		r.playNode(t, revisionAt(atMs), ttlMs)
	}
	return r
}

func (r *reply) playNode(t try, revision, ttlMs int) {
	r.Status = http.StatusOK
	r.Headers = map[string]string{
		"Content-Type": wire.TypeJSON, wire.HeaderNode: "n", wire.HeaderStore: "ours", wire.HeaderOutcome: string(wire.Applied),
		wire.HeaderRevision: strconv.Itoa(revision), wire.HeaderETag: `"1"`, wire.HeaderVersion: "1",
	}
	var body any
	switch t.response {
	case "ok", "half", "damaged": // fits every request
		body = map[string]any{
			"revision": revision, "replayed": false,
			"type": wire.WatchChange, "changes": []wire.WatchedKey{{Key: "k", Value: wire.MakeValue(nil)}},
			"resource": "k", "token": 1, "leaseId": "lease", "ttlMs": ttlMs, "remainingMs": ttlMs,
		}
	case wire.RequestWaiting:
		r.Status, r.Headers[wire.HeaderOutcome], body = http.StatusAccepted, string(wire.Unknown), wire.Fate{State: t.response}
	case wire.RequestSealed, wire.RequestRefused, wire.RequestApplied:
		body = wire.Fate{State: t.response}
	default:
		p := problemOf(t, uint64(revision))
		r.Status, r.Headers[wire.HeaderOutcome], r.Headers["Content-Type"], body = p.Status, string(p.Outcome), wire.TypeProblem, p
	}
	text, _ := json.Marshal(body) // all of these can be encoded
	r.Body = string(text) + "\n"
	if t.response == "half" || t.response == "damaged" {
		r.Body = r.Body[:len(text)/2]
	}
	if t.response == "half" {
		r.Fault = "half"
	}
	for option, header := range map[string][2]string{
		"retry-after": {"Retry-After", t.options["retry-after"]}, "other-store": {wire.HeaderStore, "other"},
		"proxied": {wire.HeaderProxied, "true"}, "via": {"Via", "1.1 proxy"},
		"leader": {wire.HeaderLeader, endpointPrefix + t.options["leader"]},
	} {
		if t.options.has(option) {
			r.Headers[header[0]] = header[1]
		}
	}
}

func problemOf(t try, revision uint64) wire.Problem {
	info, known := wire.Lookup(wire.Code(t.response))
	if !known { // it ends with its status
		info.Status, _ = strconv.Atoi(strings.TrimPrefix(t.response, "future_"))
	}
	p := wire.Problem{Code: wire.Code(t.response), Status: info.Status, Title: info.Title, Outcome: wire.NotApplied, Detail: noEffect}
	if t.options.has("unknown") || p.Code == wire.CodeOutcomeUnknown {
		p.Outcome, p.Detail = wire.Unknown, "It may have had an effect."
	}
	if t.options.has("was-applied") {
		p.Outcome, p.Applied = wire.Applied, &wire.AppliedAt{Revision: revision}
	}
	if t.options.has("outdated") {
		p.Horizon, p.Revision = revision, revision
	}
	return p
}
