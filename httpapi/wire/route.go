package wire

import (
	"net/url"
	"strings"
)

// Routes. Those that end in a slash need a key, resource or name after it. KeyPath escapes it.
const (
	RouteKV            = "/v1/kv"
	RouteWatch         = "/v1/watch"
	RouteRegistrations = "/v1/registrations"
	RouteLink          = "/v1/link"
	RouteWriteOnly     = "/v1/write-only"
	RouteTxn           = "/v1/txn"
	RouteHistory       = "/v1/history"
	RouteDiff          = "/v1/diff"
	RouteRollback      = "/v1/rollback/"
	RouteErase         = "/v1/erase/"
	RoutePolicies      = "/v1/policies"
	RouteAcquire       = "/v1/acquire/"
	RouteRenew         = "/v1/renew/"
	RouteRelease       = "/v1/release/"
	RouteRevoke        = "/v1/revoke/"
	RouteRequire       = "/v1/require/"
	RouteTouch         = "/v1/touch/"
	RoutePoints        = "/v1/points/"
	RouteLocks         = "/v1/locks"
	RouteFenced        = "/v1/fenced/"
	RouteRequests      = "/v1/requests/"
	RouteSeal          = "/v1/seal/"
	RouteDecisions     = "/v1/decisions"
	RouteTerraform     = "/v1/terraform/"
	RouteTimeline      = "/v1/timeline/"
	RouteBackup        = "/v1/backup"
	RouteRestore       = "/v1/restore"
	RouteAccess        = "/v1/access"
	RouteAccessFenced  = "/v1/access/fenced/"
	RouteWhoami        = "/v1/access/whoami"
	RouteIssuerCheck   = "/v1/access/issuer-check"
	RouteLogin         = "/v1/access/login"
	RouteCluster       = "/v1/cluster"
	RouteClusterHealth = "/v1/cluster/health"
	RouteMembers       = "/v1/cluster/members"
	RoutePromote       = "/v1/cluster/promote"
	RouteTransfer      = "/v1/cluster/transfer"
	RouteFinalize      = "/v1/upgrade/finalize"
	RoutePeer          = "/v1/peer"
	RouteStatus        = "/v1/status"
	RouteOpenAPI       = "/v1/openapi.yaml"
	RouteMetrics       = "/metrics"
	RouteHealth        = "/healthz"
	RouteReady         = "/readyz"
	RouteProblems      = "/problems/"
)

// Page sizes of lists.
const (
	DefaultPage = 100
	MaxPage     = 1000
)

// MaxRequestIDBytes limits a request ID.
const MaxRequestIDBytes = 128

// KeyPath escapes a key or resource for a URL path. It keeps the slashes.
func KeyPath(key string) string {
	segments := strings.Split(key, "/")
	for i, s := range segments {
		segments[i] = url.PathEscape(s)
	}
	return strings.Join(segments, "/")
}

// LocksFor names the locks that a caller can take to write a key or prefix: its own lock, or
// that of the prefix above it.
func LocksFor(resource string) string {
	if slash := strings.LastIndexByte(strings.TrimSuffix(resource, "/"), '/'); slash > 0 {
		return resource + " or " + resource[:slash+1]
	}
	return resource
}
