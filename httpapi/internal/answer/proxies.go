package answer

import (
	"cmp"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	headerForwardedFor = "X-Forwarded-For"
	HeaderVia          = "Via" // tells the leader that a forwarded request came through a proxy
)

// proxies knows what stands between a client and this node.
type proxies struct {
	trusted     []netip.Prefix                          // Config.TrustedProxies
	mayBeShared func(r *http.Request, host string) bool // whether host may be a load balancer's name
	advertised  *url.URL                                // of the node
}

// NewProxies returns what a node with this URL knows about proxies.
func NewProxies(trusted []netip.Prefix, mayBeShared func(*http.Request, string) bool, advertised string) *proxies {
	own, _ := wire.ParseEndpoint(advertised)
	return &proxies{trusted: trusted, mayBeShared: mayBeShared, advertised: cmp.Or(own, new(url.URL))}
}

// WithClientAddress returns r with the address of the client in place of that of a trusted proxy.
//
// Each proxy appends the address that called it. So the client is the last one that is no trusted proxy.
// It may have made up all that comes before.
func (p *proxies) WithClientAddress(r *http.Request) *http.Request {
	if len(p.trusted) == 0 || len(r.Header[headerForwardedFor]) == 0 || call.IsOnLink(r) {
		return r
	}
	client := parseHop(r.RemoteAddr)
	for _, text := range slices.Backward(strings.Split(strings.Join(r.Header[headerForwardedFor], ","), ",")) {
		hop := parseHop(strings.TrimSpace(text))
		if !hop.IsValid() || !slices.ContainsFunc(p.trusted, func(n netip.Prefix) bool { return n.Contains(client) }) {
			break
		}
		client = hop
	}
	if !client.IsValid() {
		return r
	}
	r = r.WithContext(r.Context()) // a copy
	r.RemoteAddr = netip.AddrPortFrom(client, 0).String()
	return r
}

// parseHop reads an address with or without a port. The result is not valid for any other text.
func parseHop(text string) netip.Addr {
	address, _ := netip.ParseAddr(call.HostOnly(text))
	return address.Unmap().WithZone("")
}

// MayHaveCarried reports whether r may have come through a proxy that reads HTTP. It needs no trust,
// because a wrong yes only makes the node more careful. No proxy sees the calls on a link.
func (p *proxies) MayHaveCarried(r *http.Request) bool {
	switch {
	case call.IsOnLink(r):
		return false
	case len(r.Header[HeaderVia])+len(r.Header[headerForwardedFor])+len(r.Header["Forwarded"]) > 0:
		return true
	case call.ForwardedBy(r) != "": // that node would have added Via
		return false
	}
	// By default, neither nginx nor HAProxy adds a header. But nginx speaks HTTP/1.0, and HAProxy passes
	// on the address under which it was called.
	return !r.ProtoAtLeast(1, 1) || p.namesOtherAddress(r)
}

// namesOtherAddress reports whether the Host of r has a port that is not the node's, or a load balancer's name.
func (p *proxies) namesOtherAddress(r *http.Request) bool {
	called := url.URL{Host: r.Host}
	local, isTCP := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	if port := called.Port(); isTCP && port != p.advertised.Port() && port != strconv.Itoa(local.Port) {
		return true
	}
	return p.mayBeShared(r, call.HostOnly(r.Host))
}

// SetHeader tells the caller of a write that it may have been sent twice. Clients can't see all proxies.
func (p *proxies) SetHeader(answer http.Header, r *http.Request) {
	if !call.IsDryRun(r) && p.MayHaveCarried(r) {
		answer[wire.HeaderProxied] = call.Booleans[true]
	}
}

// doubtOutcome corrects the answer to a write that a proxy may have sent to another node before. The caller
// doesn't learn of that copy, and would take "not applied" for the outcome of both. The store knows about
// earlier copies when it refuses a request, but a node that can't ask the store doesn't.
//
// The text of a code says that nothing was changed. So the title replaces it if there is no detail.
func (p *proxies) doubtOutcome(c *call.Call, body *wire.Problem, detail string) {
	undecided := body.Status == http.StatusServiceUnavailable || body.Status == http.StatusTooManyRequests ||
		body.Code == wire.CodeRemovedFromCluster || body.Code == wire.CodeWrongHost ||
		body.Code == wire.CodeMemberNotFound && c.Is(call.Removal) ||
		isAboutAccess(body.Code) && body.Outcome == wire.Unknown // see DoubtAccessRefusal
	if undecided && !call.IsDryRun(c.Request) && p.MayHaveCarried(c.Request) {
		body.Outcome = wire.Unknown
		body.Detail = strings.TrimSuffix(cmp.Or(detail, body.Title), ".") +
			". This node changed nothing, but a proxy may have sent the request to another one before."
	}
}

func isAboutAccess(code wire.Code) bool {
	return code == wire.CodeUnauthenticated || code == wire.CodeForbidden
}

// DoubtAccessRefusal returns err, with an unknown outcome if it refuses the resend of a proxy, and the caller
// may have lost its credential or right after the first copy. Call it after Checker.Require, which has read
// the newest state.
func (a *Sender) DoubtAccessRefusal(c *call.Call, err error) error {
	p := *problem.Of(err)
	byStore := p.Facts.RequestID != "" // that knows about earlier copies
	if !isAboutAccess(p.Code) || byStore || c.RequestID == "" || call.IsDryRun(c.Request) || !a.Proxies.MayHaveCarried(c.Request) {
		return err
	}
	if state, _ := a.node.Stale(); !mayHaveApplied(c, state) {
		return err
	}
	p.Unknown = true
	return &p
}

// mayHaveApplied reports whether an earlier copy of c may have passed the check of access that c has failed.
//
// Only a principal learns of the record of its request. A stranger could otherwise find out which requests
// others have made. For strangers, and if the scope is not known yet, it counts whether access has changed
// since the request was first sent.
func mayHaveApplied(c *call.Call, state *fsm.State) bool {
	principal := c.Who.Principal
	base, given, _ := call.HeaderNumber(c.Header, wire.HeaderRequestBase, 0)
	if principal != "" && principal != fsm.Anonymous && c.Scope != "" {
		record := state.Record(c.Scope, c.RequestID)
		if record == nil {
			return given && base < state.AccessRevision() && base < state.HorizonOf(c.Scope, c.RequestID)
		}
		return record.Verdict == fsm.VerdictApplied && (record.Principal == principal || record.Principal == "")
	}
	return given && base < state.AccessRevision()
}
