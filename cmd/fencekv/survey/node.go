package survey

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/sys/envproxy"
)

// maxAnswer limits what is read of an answer. The metrics of a node are far smaller.
const maxAnswer = 16 << 20

const (
	// maxTries is how often a request goes through a load balancer to reach one node.
	maxTries = 20
	// maxLookup is how long the lookup of a name may take, in addition to the timeout of a request.
	maxLookup = 15 * time.Second
)

var (
	errNotReady = errors.New("it is not ready")
	// ErrOtherNode means that an address doesn't lead to the node that was meant.
	ErrOtherNode = errors.New("another node responds there")
)

// Node is a member or an address, and what it answered.
type Node struct {
	Name     string       // empty if nobody knows who is at Address
	Address  string       // where it was asked
	Member   *wire.Member // nil if it is not known to be one
	Withheld bool         // the credential was not sent, because Address is not safe

	// Stray is set for a given address that is silent, and that no member has on record. It may be a typo,
	// a tunnel, or the new address of a member that is down. So it does not count as one more node.
	Stray bool

	Err    error               // why it did not answer
	Status *wire.Status        // nil if it did not answer, or only with a wire.ShortStatus
	Store  string              // ID of the store that has responded at Address, even with a refusal
	Body   []byte              // the status as it was sent, even a short one
	Chain  []*x509.Certificate // from its certificate to the CA; nil without TLS

	// Its wall clock is ahead of this machine's by Ahead, give or take Doubt.
	Ahead, Doubt time.Duration

	base       string
	transport  http.RoundTripper
	credential string
	timeout    time.Duration
	anyStatus  bool // requests have wire.PreferAnyStatus
}

// Answer is a node's answer, with any status code.
type Answer struct {
	Code int
	Body []byte

	chain []*x509.Certificate
	store string
}

func (n *Node) String() string { return cmp.Or(n.Name, n.Address) }

// is reports whether m has answered.
func (n *Node) is(m wire.Member) bool {
	return n.Err == nil && n.Name == m.Name && (n.Status == nil || n.Status.ServerID == m.ServerID)
}

// Refresh asks the node for its status again.
func (n *Node) Refresh(ctx context.Context) {
	n.Status, n.anyStatus = nil, false
	if n.Err = n.readStatus(ctx); !errors.Is(n.Err, errNotReady) {
		return
	}
	// Only the full status says more than the refusal.
	again := *n
	again.anyStatus = true
	if again.Err = again.readStatus(ctx); again.Status != nil {
		*n = again
	}
}

func (n *Node) readStatus(ctx context.Context) error {
	sent := time.Now()
	a, err := n.Get(ctx, wire.RouteStatus)
	if err != nil {
		return err
	}
	n.Store = a.store
	if a.Code != http.StatusOK {
		var p wire.Problem
		_ = json.Unmarshal(a.Body, &p) // otherwise the status code has to do
		if p.Code == wire.CodeNotReady {
			return fmt.Errorf("%w: %s", errNotReady, p.Detail)
		}
		return fmt.Errorf("it responds with %d %s", a.Code, p.Code)
	}
	var status wire.Status
	if err := json.Unmarshal(a.Body, &status); err != nil {
		return fmt.Errorf("read its status: %w", err)
	}
	n.Name, n.Chain, n.Body = status.Name, a.chain, a.Body
	if status.ServerID != "" {
		n.Status, n.Doubt = &status, time.Since(sent)/2
		n.Ahead = time.UnixMilli(status.WallClock.NowMs).Sub(sent.Add(n.Doubt))
	}
	return nil
}

// Commits reports whether the cluster of a member commits writes. Any of its nodes can prove that by being ready.
func (n *Node) Commits(ctx context.Context) bool {
	a, _ := n.send(ctx, wire.RouteReady)
	return a != nil && a.Code == http.StatusOK && a.store == n.Store
}

// Get sends a request to the node. It follows no redirect, and accepts no answer of another node. After one, it
// tries again, because the address may be that of a load balancer.
func (n *Node) Get(ctx context.Context, target string) (*Answer, error) {
	for try, began := 1, time.Now(); ; try++ {
		a, err := n.send(ctx, target)
		if err == nil {
			return a, nil
		}
		if !errors.Is(err, ErrOtherNode) || try == maxTries || time.Since(began) > n.timeout {
			return nil, err
		}
	}
}

// withTimeout limits one request. The time starts again after a lookup, so a slow DNS makes no node look dead.
func (n *Node) withTimeout(ctx context.Context) (_ context.Context, release func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(n.timeout, func() { cancel(fmt.Errorf("no response within %s", n.timeout.Round(100*time.Millisecond))) })
	trace := &httptrace.ClientTrace{
		DNSStart: func(httptrace.DNSStartInfo) { timer.Reset(n.timeout + maxLookup) },
		DNSDone:  func(httptrace.DNSDoneInfo) { timer.Reset(n.timeout) },
	}
	return httptrace.WithClientTrace(ctx, trace), func() {
		timer.Stop()
		cancel(nil)
	}
}

// send is one try of Get. It also returns the answer that comes with ErrOtherNode.
func (n *Node) send(ctx context.Context, target string) (*Answer, error) {
	ctx, cancel := n.withTimeout(ctx)
	defer cancel()
	var route envproxy.Route
	request, err := http.NewRequestWithContext(route.Track(ctx), http.MethodGet, n.base+target, nil)
	if err != nil {
		return nil, err
	}
	if n.credential != "" {
		request.Header.Set("Authorization", "Bearer "+n.credential)
	}
	if n.anyStatus {
		request.Header.Set(wire.HeaderPrefer, wire.PreferAnyStatus)
	}
	response, err := n.transport.RoundTrip(request)
	if err != nil {
		return nil, route.Explain(cmp.Or(context.Cause(ctx), err))
	}
	defer response.Body.Close()
	a := &Answer{Code: response.StatusCode, store: response.Header.Get(wire.HeaderStore)}
	if a.Body, err = io.ReadAll(io.LimitReader(response.Body, maxAnswer)); err != nil {
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	switch name := response.Header.Get(wire.HeaderNode); {
	case name == "" && bytes.Contains(a.Body, []byte("HTTPS server")):
		return nil, errors.New("it speaks only HTTPS, so use an https:// address")
	case name == "":
		return nil, route.Explain(fmt.Errorf("got status %d from a server that is not a fencekv node", a.Code))
	case n.Name != "" && name != n.Name:
		return a, fmt.Errorf("%w, named %s", ErrOtherNode, name)
	}
	if tls := response.TLS; tls != nil && len(tls.VerifiedChains) > 0 {
		a.chain = tls.VerifiedChains[0]
	}
	return a, nil
}
