package httpapi

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/gorilla/mux"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/admin"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/keys"
	"github.com/fencekv/fencekv/httpapi/internal/locks"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/internal/store"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// endpoint is one method of a route, with the query parameters and protocol headers that it
// accepts. Any others are refused. If a precondition were silently ignored, its caller would
// rely on it.
//
// The rows of router name no fields, so that one with a missing part doesn't compile.
type endpoint struct {
	method  string
	traits  call.Traits
	params  []string
	headers []string // of protocolHeaders
	needs   needs    // of the caller; router panics without it
	serve   call.Handler
}

// router returns all routes. Describe a new one in openapi/openapi.yaml, too.
//
// Paths are matched as they were sent. If mux cleaned them, it would answer PUT /v1/kv/a//b
// with a redirect, and clients lose the write when they follow it (gorilla/mux #142). The
// part after the route is decoded only once it has been cut out.
func (h *Handler) router(g groups) *mux.Router {
	h.paths = make(map[*mux.Route]*routePath)
	m := mux.NewRouter().SkipClean(true).UseEncodedPath()
	repeatable := []string{wire.HeaderIdempotencyKey, wire.HeaderRequestID, wire.HeaderRequestBase}
	identified := append(slices.Clone(repeatable), wire.HeaderReason)
	part := append(slices.Clone(identified), wire.HeaderChangeID)
	fenced := append(slices.Clone(identified), wire.HeaderToken)
	write := append(slices.Clone(fenced), wire.HeaderSequence, wire.HeaderIfMatch, wire.HeaderIfNoneMatch)
	slow := []string{wire.HeaderPrefer}
	consistency := "consistency"

	h.route(m, wire.RouteKV, endpoint{"GET", call.Ordinary, []string{"prefix", "limit", "after", "contains", "mentions", "shallow", "values", "revision", consistency}, nil, onPrefix(fsm.RightRead), g.keys.ListKeys})
	h.route(m, wire.RouteKV+"/{arg:.*}",
		endpoint{"GET", call.Ordinary, []string{"revision", "version", "meta", "wait", consistency}, []string{wire.HeaderIfNoneMatch}, onKey(fsm.RightRead), g.keys.GetKey},
		endpoint{"PUT", call.Ordinary, nil, write, onKey(fsm.RightWrite), g.keys.PutKey},
		endpoint{"DELETE", call.Ordinary, nil, write, onKey(fsm.RightWrite), g.keys.DeleteKey})
	h.route(m, wire.RouteDocument+"{arg:.*}", endpoint{"GET", call.Ordinary, []string{"wait", consistency}, []string{wire.HeaderIfNoneMatch}, onResource(fsm.RightRead), g.keys.GetDocument})
	h.route(m, wire.RouteRegistrations, endpoint{"GET", call.Ordinary, []string{"prefix", "limit", "after", consistency}, nil, authenticated, admin.ListRegistrations(g.keys.States)})
	h.route(m, wire.RouteWriteOnly, endpoint{"POST", call.Ordinary, nil, nil, authenticated, g.keys.FindWriteOnly})
	h.route(m, wire.RouteWatch, endpoint{"GET", call.Ordinary, []string{"prefix", "after"}, []string{wire.HeaderLastEventID}, onPrefix(fsm.RightRead), g.keys.Watches.Watch})
	h.route(m, wire.RouteLink, endpoint{"GET", call.Ordinary, nil, nil, nothing, h.links.upgrade})
	h.route(m, wire.RouteTxn, endpoint{"POST", call.Ordinary, []string{"dry-run", "undo"}, part, authenticated, g.keys.Txn})
	h.route(m, wire.RouteHistory, endpoint{"GET", call.Ordinary, []string{"prefix", "since", "after", "before", "leased", "limit", consistency}, nil, onPrefix(fsm.RightRead), g.keys.ListChanges})
	h.route(m, wire.RouteDiff, endpoint{"GET", call.Ordinary, []string{"prefix", "from", "to", "values", "leased", "after", "limit", consistency}, nil, onPrefix(fsm.RightRead), g.keys.GetDiff})
	h.route(m, wire.RouteRollback+"{arg:.*}", endpoint{"POST", call.Ordinary, []string{"dry-run"}, identified, onRollback, g.keys.Rollback})
	h.route(m, wire.RouteErase+"{arg:.*}", endpoint{"POST", call.Audited, nil, identified, onKey(fsm.RightAdmin), h.submitter.WithoutBody(keys.Erase)})
	h.route(m, wire.RoutePolicies, endpoint{"GET", call.Ordinary, []string{"prefix", consistency}, nil, authenticated, g.keys.ListPolicies})
	h.route(m, wire.RoutePolicies+"/{arg:.*}", endpoint{"PUT", call.Audited, nil, identified, onResource(fsm.RightAdmin), store.WithJSON(h.submitter, keys.SetPolicy)})
	h.route(m, wire.RouteBatch, endpoint{"POST", call.Ordinary, nil, part, authenticated, g.keys.ServeBatch})

	h.route(m, wire.RouteAcquire+"{arg:.*}", endpoint{"POST", call.WaitsForLock, nil, slices.Concat(identified, slow), onResource(fsm.RightLock), store.WithJSON(h.submitter, h.locks.Acquire)})
	h.route(m, wire.RouteRenew+"{arg:.*}", endpoint{"POST", call.KeepsLease, nil, repeatable, onResource(fsm.RightLock), store.WithJSON(h.submitter, locks.Renew)})
	h.route(m, wire.RouteRelease+"{arg:.*}", endpoint{"POST", call.KeepsLease, nil, repeatable, onResource(fsm.RightLock), store.WithJSON(h.submitter, locks.Release)})
	h.route(m, wire.RouteRevoke+"{arg:.*}", endpoint{"POST", call.Audited, []string{"token"}, identified, onResource(fsm.RightAdmin), h.submitter.WithoutBody(locks.Revoke)})
	h.route(m, wire.RouteRequire+"{arg:.*}", endpoint{"POST", call.Audited, nil, identified, onResource(fsm.RightAdmin), h.submitter.WithoutBody(locks.Require)})
	h.route(m, wire.RouteTouch+"{arg:.*}", endpoint{"POST", call.Ordinary, nil, fenced, onResource(fsm.RightLock), h.submitter.WithoutBody(locks.Touch)})
	h.route(m, wire.RoutePoints+"{arg:.*}", endpoint{"PUT", call.Ordinary, nil, fenced, onPoint(fsm.RightLock), h.locks.ReportPoint})
	h.route(m, wire.RouteLocks, endpoint{"GET", call.Ordinary, []string{"prefix", "limit", "after", "all", consistency}, nil, onPrefix(fsm.RightRead), h.locks.ListLocks})
	h.route(m, wire.RouteLocks+"/{arg:.*}", endpoint{"GET", call.Ordinary, []string{consistency}, nil, onResource(fsm.RightRead), h.locks.GetLock})
	h.route(m, wire.RouteFenced+"{arg:.*}", endpoint{"GET", call.Ordinary, []string{consistency}, nil, onKey(fsm.RightWrite), h.locks.GetFenced})
	h.route(m, wire.RouteTimeline+"{arg:.*}", endpoint{"GET", call.Ordinary, []string{"before", "until", "limit", consistency}, nil, onResource(fsm.RightRead), h.locks.GetTimeline})

	h.route(m, wire.RouteRollouts, endpoint{"GET", call.Ordinary, []string{"limit", consistency}, nil, authenticated, g.keys.ListRollouts})
	h.route(m, wire.RouteRollouts+"/{arg:.*}", endpoint{"GET", call.Ordinary, []string{"limit", consistency}, nil, onResource(fsm.RightRead), g.keys.GetRollout})
	h.route(m, wire.RouteAbort+"{arg:.*}", endpoint{"POST", call.Audited, nil, identified, onResource(fsm.RightRead), g.keys.AbortRollout})   // checks the other rights itself
	h.route(m, wire.RouteAccept+"{arg:.*}", endpoint{"POST", call.Audited, nil, identified, onResource(fsm.RightRead), g.keys.AcceptRollout}) // likewise

	h.route(m, wire.RouteRequests+"{arg:.*}", endpoint{"GET", call.Ordinary, []string{"id", consistency}, nil, onResource(fsm.RightRead), h.locks.GetRequest})
	h.route(m, wire.RouteSeal+"{arg:.*}", endpoint{"POST", call.Ordinary, []string{"id"}, []string{wire.HeaderRequestBase}, onResource(fsm.RightWrite | fsm.RightLock | fsm.RightAdmin), h.locks.SealRequest})
	h.route(m, wire.RouteDecisions, endpoint{"GET", call.Ordinary, []string{"resource", "request", "code", "outcome", "since", "before", "after", "order", "limit", consistency}, nil, onDecisions, h.locks.ListDecisions})

	changesState := onTerraform(fsm.RightRead, fsm.RightWrite, fsm.RightLock)
	h.route(m, wire.RouteTerraform+"{arg:.*}",
		endpoint{"GET", call.ForTerraform, []string{"version", "history"}, nil, onTerraform(fsm.RightRead), h.locks.WithTerraform((*locks.TerraformCall).Get)},
		endpoint{"POST", call.ForTerraform, []string{"ID", "rollback"}, append(slices.Clone(identified), wire.HeaderContentMD5), changesState, h.locks.WithTerraform((*locks.TerraformCall).Post)},
		endpoint{"DELETE", call.ForTerraform, nil, identified, changesState, h.locks.WithTerraform((*locks.TerraformCall).Delete)},
		endpoint{wire.MethodLock, call.ForTerraform, nil, nil, changesState, h.locks.WithTerraform((*locks.TerraformCall).Lock)},
		endpoint{wire.MethodUnlock, call.ForTerraform, []string{"require-id"}, nil, onTerraform(fsm.RightLock | fsm.RightAdmin), h.locks.WithTerraform((*locks.TerraformCall).Unlock)})

	h.route(m, wire.RouteBackup, endpoint{"GET", call.Ordinary, []string{consistency}, nil, onStore(fsm.RightBackup), g.backups.Backup})
	h.route(m, wire.RouteRestore, endpoint{"POST", call.Audited | call.Heartbeats, []string{"dry-run", "min-epoch", "access"}, slices.Concat(identified, slow), onRestore, g.backups.Restore})

	h.route(m, wire.RouteAccess,
		endpoint{"GET", call.Ordinary, []string{consistency}, nil, onStore(fsm.RightAccess), g.principals.GetAccess},
		endpoint{"POST", call.Audited, nil, identified, onStore(fsm.RightAccess), g.principals.ChangeAccess})
	h.route(m, wire.RouteAccessFenced+"{arg:.*}", endpoint{"GET", call.Ordinary, []string{consistency}, nil, onAccessToResource, h.locks.GetFencedResource})
	h.route(m, wire.RouteWhoami, endpoint{"GET", call.Ordinary, []string{consistency}, nil, authenticated, g.principals.Whoami})
	h.route(m, wire.RouteLogin, endpoint{"POST", call.Ordinary, []string{"ttl"}, nil, nothing, g.principals.LogIn})
	h.route(m, wire.RouteIssuerCheck, endpoint{"GET", call.Ordinary, []string{"name"}, nil, onStore(fsm.RightAccess), g.principals.CheckIssuer})

	h.route(m, wire.RouteCluster, endpoint{"GET", call.Ordinary, nil, nil, onStore(fsm.RightMembers | fsm.RightMetrics), g.members.GetCluster})
	h.route(m, wire.RouteClusterHealth, endpoint{"GET", call.Ordinary, nil, nil, nothing, g.health.GetClusterHealth}) // checks the right itself
	h.route(m, wire.RouteMembers, endpoint{"POST", call.Audited | call.Heartbeats, nil, slow, nothing, g.members.JoinMember})
	h.route(m, wire.RouteMembers+"/{arg:[^/]*}", endpoint{"DELETE", call.Audited | call.Heartbeats | call.Removal, nil, slow, onStore(fsm.RightMembers), g.members.RemoveMember})
	h.route(m, wire.RoutePromote, endpoint{"POST", call.Audited | call.Heartbeats, nil, slow, onStore(fsm.RightMembers), g.members.PromoteMember})
	h.route(m, wire.RouteTransfer, endpoint{"POST", call.Audited | call.Heartbeats, nil, slow, onStore(fsm.RightMembers), g.members.TransferLeadership})
	h.route(m, wire.RouteFinalize, endpoint{"POST", call.Audited | call.Heartbeats, nil, slow, onStore(fsm.RightMembers), g.members.FinalizeUpgrade})
	h.route(m, wire.RoutePeer, endpoint{"GET", call.Ordinary, []string{"server"}, nil, nothing, g.members.GetPeer})
	h.route(m, wire.RouteStatus, endpoint{"GET", call.Vital, nil, nil, nothing, g.health.GetStatus})
	h.route(m, wire.RouteMetrics, endpoint{"GET", call.Vital, nil, nil, onStore(fsm.RightMetrics), g.health.GetMetrics})
	h.route(m, wire.RouteHealth, endpoint{"GET", call.Probe | call.Vital, nil, nil, nothing, admin.GetHealth})
	h.route(m, wire.RouteReady, endpoint{"GET", call.Probe | call.Vital, []string{"verbose"}, nil, nothing, g.health.GetReady})
	h.route(m, wire.RouteOpenAPI, endpoint{"GET", call.Ordinary, nil, nil, nothing, getDescription})
	h.route(m, wire.RouteProblems+"{arg:[^/]*}", endpoint{"GET", call.Page, nil, nil, nothing, problemPage})
	h.route(m, routeConsole+"{arg:.*}", endpoint{"GET", call.Page | call.ConsoleCode, nil, nil, nothing, getConsoleFile})
	h.route(m, "/ui", endpoint{"GET", call.Page, nil, nil, nothing, redirectToConsole})
	h.routeDeprecated(m, identified)
	return m
}

// route serves the endpoints at path. HEAD is answered like GET, without the body. Other
// methods get a 405. That includes OPTIONS, which browsers send to ask whether another site
// may use the API.
func (h *Handler) route(m *mux.Router, path string, endpoints ...endpoint) {
	route, _, hasArg := strings.Cut(path, "{")
	var allow []string
	var early call.Traits
	for _, e := range endpoints {
		if e.needs == nil {
			panic("httpapi: " + e.method + " " + path + " does not say what its caller must be allowed to do")
		}
		h.links.addRoute(route, e)
		early |= e.traits & call.BeforeRouting
		allow = append(allow, e.method)
		if e.method == http.MethodGet {
			allow = append(allow, http.MethodHead)
		}
	}
	h.paths[m.Path(path)] = &routePath{route: route, endpoints: endpoints, allow: strings.Join(allow, ", ")}
	if early != call.Ordinary {
		h.early = append(h.early, earlyRoute{route, hasArg, early})
	}
}

// earlyRoute is a route with some of the traits BeforeRouting.
type earlyRoute struct {
	route  string
	hasArg bool
	traits call.Traits
}

// earlyTraits returns those of the traits BeforeRouting that a path has. It costs less than routing.
func (h *Handler) earlyTraits(path string) call.Traits {
	for _, e := range h.early {
		if path == e.route || e.hasArg && strings.HasPrefix(path, e.route) {
			return e.traits
		}
	}
	return call.Ordinary
}

// routePath is what the node serves at one path.
type routePath struct {
	route     string // the path up to its argument
	endpoints []endpoint
	allow     string // their methods, for the header Allow
}

// findEndpoint returns the endpoint that serves c, and tells c its route.
func (h *Handler) findEndpoint(w http.ResponseWriter, c *call.Call) (*endpoint, error) {
	var match mux.RouteMatch
	if !h.routes.Match(c.Request, &match) {
		return nil, problem.New(wire.CodeRouteNotFound)
	}
	path := h.paths[match.Route]
	for i := range path.endpoints {
		if e := &path.endpoints[i]; c.Method == e.method || c.Method == http.MethodHead && e.method == http.MethodGet {
			c.Request = mux.SetURLVars(c.Request, match.Vars) // a copy, which handlers may change
			c.Route, c.Traits, c.Accepted = path.route, e.traits, e.headers
			return e, nil
		}
	}
	w.Header().Set("Allow", path.allow)
	return nil, problem.New(wire.CodeMethodNotAllowed)
}

// serve checks what all endpoints have in common, and calls the handler of e.
func (h *Handler) serve(w http.ResponseWriter, c *call.Call, e *endpoint) {
	start := time.Now()
	err := c.Parse(w, e.params, mux.Vars(c.Request)["arg"])
	if err == nil {
		c.Needs, err = e.needs(c)
	}
	if err == nil {
		err = h.access.AwaitAdmission(c)
	}
	if err == nil {
		err = h.answers.Store.Check(w, c)
	}
	if err == nil {
		err = e.serve(w, c)
	}
	h.answers.EndCall(w, c, e.method, start, err)
}
