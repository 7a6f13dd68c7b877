package httpapi

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/gorilla/mux"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// endpoint is one method of a route, with the query parameters and protocol headers that it
// accepts. Any others are refused. If a precondition were silently ignored, its caller would
// rely on it.
type endpoint struct {
	method  string
	params  []string
	headers []string // of protocolHeaders
	needs   needs    // of the caller; router panics without it
	serve   handler
}

// handler answers a request, or returns why it can't.
type handler = func(w http.ResponseWriter, c *call) error

// router returns all routes. Describe a new one in openapi/openapi.yaml, too.
//
// Paths are matched as they were sent. If mux cleaned them, it would answer PUT /v1/kv/a//b
// with a redirect, and clients lose the write when they follow it (gorilla/mux #142). The
// part after the route is decoded only once it has been cut out.
func (h *Handler) router() *mux.Router {
	h.paths = make(map[*mux.Route]*routePath)
	m := mux.NewRouter().SkipClean(true).UseEncodedPath()
	repeatable := []string{wire.HeaderIdempotencyKey, wire.HeaderRequestID, wire.HeaderRequestBase}
	identified := append(slices.Clone(repeatable), wire.HeaderReason)
	fenced := append(slices.Clone(identified), wire.HeaderToken)
	write := append(slices.Clone(fenced), wire.HeaderSequence, wire.HeaderIfMatch, wire.HeaderIfNoneMatch)
	slow := []string{wire.HeaderPrefer}
	consistency := "consistency"
	locks := lockReader{h.states}

	h.route(m, wire.RouteKV, endpoint{"GET", []string{"prefix", "limit", "after", "contains", "mentions", "shallow", "values", "revision", consistency}, nil, onPrefix(fsm.RightRead), h.listKeys})
	h.route(m, wire.RouteKV+"/{arg:.*}",
		endpoint{"GET", []string{"revision", "version", "meta", "wait", consistency}, []string{wire.HeaderIfNoneMatch}, onKey(fsm.RightRead), h.getKey},
		endpoint{"PUT", nil, write, onKey(fsm.RightWrite), h.putKey},
		endpoint{"DELETE", nil, write, onKey(fsm.RightWrite), h.deleteKey})
	h.route(m, wire.RouteWriteOnly, endpoint{"POST", nil, nil, authenticated, h.findWriteOnly})
	h.route(m, wire.RouteWatch, endpoint{"GET", []string{"prefix", "after"}, []string{wire.HeaderLastEventID}, onPrefix(fsm.RightRead), h.watches.watch})
	h.route(m, wire.RouteLink, endpoint{"GET", nil, nil, nothing, h.links.upgrade})
	h.route(m, wire.RouteTxn, endpoint{"POST", []string{"dry-run", "undo"}, identified, authenticated, h.txn})
	h.route(m, wire.RouteHistory, endpoint{"GET", []string{"prefix", "since", "after", "before", "limit", consistency}, nil, onPrefix(fsm.RightRead), h.listChanges})
	h.route(m, wire.RouteDiff, endpoint{"GET", []string{"prefix", "from", "to", "values", "after", "limit", consistency}, nil, onPrefix(fsm.RightRead), h.getDiff})
	h.route(m, wire.RouteRollback+"{arg:.*}", endpoint{"POST", []string{"dry-run"}, identified, onRollback, h.rollback})
	h.route(m, wire.RouteErase+"{arg:.*}", endpoint{"POST", nil, identified, onKey(fsm.RightAdmin), h.withoutBody(erase)})
	h.route(m, wire.RoutePolicies, endpoint{"GET", []string{"prefix", consistency}, nil, authenticated, h.listPolicies})
	h.route(m, wire.RoutePolicies+"/{arg:.*}", endpoint{"PUT", nil, identified, onResource(fsm.RightAdmin), withJSON(h, setPolicy)})
	h.route(m, wire.RouteBatch, endpoint{"POST", nil, identified, authenticated, h.serveBatch})

	h.route(m, wire.RouteAcquire+"{arg:.*}", endpoint{"POST", nil, slices.Concat(identified, slow), onResource(fsm.RightLock), withJSON(h, h.acquire)})
	h.route(m, wire.RouteRenew+"{arg:.*}", endpoint{"POST", nil, repeatable, onResource(fsm.RightLock), withJSON(h, renew)})
	h.route(m, wire.RouteRelease+"{arg:.*}", endpoint{"POST", nil, repeatable, onResource(fsm.RightLock), withJSON(h, release)})
	h.route(m, wire.RouteRevoke+"{arg:.*}", endpoint{"POST", []string{"token"}, identified, onResource(fsm.RightAdmin), h.withoutBody(revoke)})
	h.route(m, wire.RouteRequire+"{arg:.*}", endpoint{"POST", nil, identified, onResource(fsm.RightAdmin), h.withoutBody(require)})
	h.route(m, wire.RouteTouch+"{arg:.*}", endpoint{"POST", nil, fenced, onResource(fsm.RightLock), h.withoutBody(touch)})
	h.route(m, wire.RoutePoints+"{arg:.*}", endpoint{"PUT", nil, fenced, onPoint(fsm.RightLock), h.reportPoint})
	h.route(m, wire.RouteLocks, endpoint{"GET", []string{"prefix", "limit", "after", "all", consistency}, nil, onPrefix(fsm.RightRead), locks.listLocks})
	h.route(m, wire.RouteLocks+"/{arg:.*}", endpoint{"GET", []string{consistency}, nil, onResource(fsm.RightRead), locks.getLock})
	h.route(m, wire.RouteFenced+"{arg:.*}", endpoint{"GET", []string{consistency}, nil, onKey(fsm.RightWrite), locks.getFenced})
	h.route(m, wire.RouteTimeline+"{arg:.*}", endpoint{"GET", []string{"before", "until", "limit", consistency}, nil, onResource(fsm.RightRead), locks.getTimeline})

	h.route(m, wire.RouteRollouts, endpoint{"GET", []string{"limit", consistency}, nil, authenticated, h.listRollouts})
	h.route(m, wire.RouteRollouts+"/{arg:.*}", endpoint{"GET", []string{"limit", consistency}, nil, onResource(fsm.RightRead), h.getRollout})

	h.route(m, wire.RouteRequests+"{arg:.*}", endpoint{"GET", []string{"id", consistency}, nil, onResource(fsm.RightRead), h.getRequest})
	h.route(m, wire.RouteSeal+"{arg:.*}", endpoint{"POST", []string{"id"}, []string{wire.HeaderRequestBase}, onResource(fsm.RightWrite | fsm.RightLock | fsm.RightAdmin), h.sealRequest})
	h.route(m, wire.RouteDecisions, endpoint{"GET", []string{"resource", "request", "code", "outcome", "since", "before", "after", "order", "limit", consistency}, nil, onDecisions, h.listDecisions})

	changesState := onTerraform(fsm.RightRead, fsm.RightWrite, fsm.RightLock)
	h.route(m, wire.RouteTerraform+"{arg:.*}",
		endpoint{"GET", []string{"version", "history"}, nil, onTerraform(fsm.RightRead), h.withTerraform((*terraformCall).get)},
		endpoint{"POST", []string{"ID", "rollback"}, append(slices.Clone(identified), wire.HeaderContentMD5), changesState, h.withTerraform((*terraformCall).post)},
		endpoint{"DELETE", nil, identified, changesState, h.withTerraform((*terraformCall).delete)},
		endpoint{wire.MethodLock, nil, nil, changesState, h.withTerraform((*terraformCall).lock)},
		endpoint{wire.MethodUnlock, []string{"require-id"}, nil, onTerraform(fsm.RightLock | fsm.RightAdmin), h.withTerraform((*terraformCall).unlock)})

	h.route(m, wire.RouteBackup, endpoint{"GET", []string{consistency}, nil, onStore(fsm.RightBackup), h.backup})
	h.route(m, wire.RouteRestore, endpoint{"POST", []string{"dry-run", "min-epoch", "access"}, slices.Concat(identified, slow), onRestore, h.restore})

	h.route(m, wire.RouteAccess,
		endpoint{"GET", []string{consistency}, nil, onStore(fsm.RightAccess), h.getAccess},
		endpoint{"POST", nil, identified, onStore(fsm.RightAccess), h.changeAccess})
	h.route(m, wire.RouteAccessFenced+"{arg:.*}", endpoint{"GET", []string{consistency}, nil, onAccessToResource, locks.getFencedResource})
	h.route(m, wire.RouteWhoami, endpoint{"GET", []string{consistency}, nil, authenticated, h.whoami})
	h.route(m, wire.RouteLogin, endpoint{"POST", nil, nil, nothing, h.logIn})

	h.route(m, wire.RouteCluster, endpoint{"GET", nil, nil, onStore(fsm.RightMembers | fsm.RightMetrics), h.getCluster})
	h.route(m, wire.RouteClusterHealth, endpoint{"GET", nil, nil, nothing, h.getClusterHealth}) // checks the right itself
	h.route(m, wire.RouteMembers, endpoint{"POST", nil, slow, nothing, h.joinMember})
	h.route(m, wire.RouteMembers+"/{arg:[^/]*}", endpoint{"DELETE", nil, slow, onStore(fsm.RightMembers), h.removeMember})
	h.route(m, wire.RoutePromote, endpoint{"POST", nil, slow, onStore(fsm.RightMembers), h.promoteMember})
	h.route(m, wire.RouteTransfer, endpoint{"POST", nil, slow, onStore(fsm.RightMembers), h.transferLeadership})
	h.route(m, wire.RouteFinalize, endpoint{"POST", nil, slow, onStore(fsm.RightMembers), h.finalizeUpgrade})
	h.route(m, wire.RoutePeer, endpoint{"GET", []string{"server"}, nil, nothing, h.getPeer})
	h.route(m, wire.RouteStatus, endpoint{"GET", nil, nil, nothing, h.getStatus})
	h.route(m, wire.RouteMetrics, endpoint{"GET", nil, nil, onStore(fsm.RightMetrics), h.getMetrics})
	h.route(m, wire.RouteHealth, endpoint{"GET", nil, nil, nothing, getHealth})
	h.route(m, wire.RouteReady, endpoint{"GET", []string{"verbose"}, nil, nothing, h.getReady})
	h.route(m, wire.RouteOpenAPI, endpoint{"GET", nil, nil, nothing, getDescription})
	h.route(m, wire.RouteProblems+"{arg:[^/]*}", endpoint{"GET", nil, nil, nothing, problemPage})
	h.route(m, routeConsole+"{arg:.*}", endpoint{"GET", nil, nil, nothing, getConsoleFile})
	h.route(m, "/ui", endpoint{"GET", nil, nil, nothing, redirectToConsole})
	h.routeDeprecated(m, identified)
	return m
}

// route serves the endpoints at path. HEAD is answered like GET, without the body. Other
// methods get a 405. That includes OPTIONS, which browsers send to ask whether another site
// may use the API.
func (h *Handler) route(m *mux.Router, path string, endpoints ...endpoint) {
	route, _, _ := strings.Cut(path, "{")
	var allow []string
	for _, e := range endpoints {
		if e.needs == nil {
			panic("httpapi: " + e.method + " " + path + " does not say what its caller must be allowed to do")
		}
		h.links.addRoute(route, e)
		allow = append(allow, e.method)
		if e.method == http.MethodGet {
			allow = append(allow, http.MethodHead)
		}
	}
	h.paths[m.Path(path)] = &routePath{route: route, endpoints: endpoints, allow: strings.Join(allow, ", ")}
}

// routePath is what the node serves at one path.
type routePath struct {
	route     string // the path up to its argument
	endpoints []endpoint
	allow     string // their methods, for the header Allow
}

// findEndpoint returns the endpoint that serves c, and tells c its route.
func (h *Handler) findEndpoint(w http.ResponseWriter, c *call) (*endpoint, error) {
	var match mux.RouteMatch
	if !h.routes.Match(c.Request, &match) {
		return nil, refuse(wire.CodeRouteNotFound)
	}
	path := h.paths[match.Route]
	for i := range path.endpoints {
		if e := &path.endpoints[i]; c.Method == e.method || c.Method == http.MethodHead && e.method == http.MethodGet {
			c.Request = mux.SetURLVars(c.Request, match.Vars) // a copy, which handlers may change
			c.route, c.accepted = path.route, e.headers
			return e, nil
		}
	}
	w.Header().Set("Allow", path.allow)
	return nil, refuse(wire.CodeMethodNotAllowed)
}

// serve checks what all endpoints have in common, and calls the handler of e.
func (h *Handler) serve(w http.ResponseWriter, c *call, e *endpoint) {
	start := time.Now()
	err := c.parse(w, e)
	if err == nil {
		err = h.awaitAdmission(c)
	}
	if err == nil {
		err = h.store.check(w, c)
	}
	if err == nil {
		err = e.serve(w, c)
	}
	h.answers.endCall(w, c, e.method, start, err)
}
