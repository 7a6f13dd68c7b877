// Package survey finds all members of a cluster from one address, and asks each for its status.
//
// It uses only GET /v1/status, which a node answers from memory, so it works without a quorum. It asks
// all nodes at once and repeats no request that has failed, so a node that hangs costs one timeout.
package survey

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// socketAddress is the Address of the node behind Config.Socket.
const socketAddress = "the admin socket"

// Config says where a survey begins.
type Config struct {
	Endpoints []string          // base URLs that the user gave
	Socket    http.RoundTripper // reaches one more node, without a credential; may be nil
	Transport http.RoundTripper
	Client    *client.Client // has the credential, and knows who may get it
	Timeout   time.Duration  // of each request
}

// Ask returns the members in order of name. After them come the endpoints at which no member answered,
// unless they are a member's address. The error says why the credential can't be sent to an endpoint.
func Ask(ctx context.Context, cfg Config) ([]*Node, error) {
	s := &survey{cfg: cfg, asked: make(map[string]*Node)}
	loggingIn, cancel := context.WithTimeout(ctx, cfg.Timeout)
	defer cancel()
	// Without a leader there is no login, but the nodes still show something. A refusal is worth knowing.
	if err := cfg.Client.Login(loggingIn); client.CodeOf(err) == wire.CodeUnauthenticated {
		return nil, err
	}
	var given []*Node
	if cfg.Socket != nil {
		given = append(given, &Node{Address: socketAddress, base: "http://localhost", transport: cfg.Socket, timeout: cfg.Timeout})
	}
	for i, endpoint := range cfg.Endpoints {
		if slices.Contains(cfg.Endpoints[:i], endpoint) {
			continue
		}
		n := s.newNode(endpoint)
		url, err := wire.ParseEndpoint(endpoint)
		if err == nil && n.credential != "" {
			err = cfg.Client.CheckPrivate(url)
		}
		if err != nil {
			return nil, err
		}
		given = append(given, n)
	}
	s.start(ctx, given...)
	s.running.Wait()
	return s.result(ctx, given), ctx.Err()
}

type survey struct {
	cfg     Config
	running sync.WaitGroup

	mu    sync.Mutex       // guards asked
	asked map[string]*Node // by address
}

func (s *survey) newNode(address string) *Node {
	return &Node{Address: address, base: address, transport: s.cfg.Transport, timeout: s.cfg.Timeout, credential: s.cfg.Client.AuthToken()}
}

// start asks those of the nodes that are new, and then the members that they name.
func (s *survey) start(ctx context.Context, nodes ...*Node) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, n := range nodes {
		if s.asked[n.Address] != nil {
			continue
		}
		s.asked[n.Address] = n
		s.running.Go(func() {
			if n.Refresh(ctx); n.Status != nil {
				s.start(ctx, s.learn(n.Status.Members)...)
			}
		})
	}
}

// learn returns nodes for addresses that the user did not give. A node can name any address, so these
// get the credential only if the client trusts them and nobody on the network can read it.
func (s *survey) learn(members []wire.Member) (nodes []*Node) {
	for _, m := range members {
		url, err := wire.ParseEndpoint(m.HTTPAddress)
		if err != nil {
			continue
		}
		n := s.newNode(m.HTTPAddress)
		if n.credential != "" && (!wire.IsPrivate(url) || !s.cfg.Client.Trusts(url)) {
			n.credential, n.Withheld = "", true
		}
		nodes = append(nodes, n)
	}
	return nodes
}

func (s *survey) result(ctx context.Context, given []*Node) (nodes []*Node) {
	members := s.newestMembers(given)
	for _, m := range members {
		nodes = append(nodes, s.nodeOf(m, given))
	}
	for _, n := range given {
		if n.Err == nil && n.Status == nil && slices.ContainsFunc(nodes, func(o *Node) bool { return o.Name == n.Name && o.Store == n.Store }) {
			continue // a second way to the same node
		}
		if !slices.ContainsFunc(members, func(m wire.Member) bool { return n.is(m) || n.Address == m.HTTPAddress || s.isSilentAlias(ctx, n, m) }) {
			n.Stray = n.Err != nil && len(members) > 0
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// isSilentAlias reports whether n is another name for a member that does not answer, as localhost is
// for 127.0.0.1. Such a node can't say who it is, so the addresses have to.
func (s *survey) isSilentAlias(ctx context.Context, n *Node, m wire.Member) bool {
	if own := s.asked[m.HTTPAddress]; n.Err == nil || own == nil || own.Err == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Timeout/3)
	defer cancel()
	own := resolve(ctx, m.HTTPAddress)
	return slices.ContainsFunc(resolve(ctx, n.Address), func(address string) bool { return slices.Contains(own, address) })
}

// resolve returns the IP addresses and the port of an endpoint, or nothing if they are unknown.
func resolve(ctx context.Context, endpoint string) []string {
	url, err := wire.ParseEndpoint(endpoint)
	if err != nil || url.Port() == "" {
		return nil
	}
	addresses, _ := net.DefaultResolver.LookupHost(ctx, url.Hostname()) // none after an error
	for i, ip := range addresses {
		addresses[i] = net.JoinHostPort(ip, url.Port())
	}
	return addresses
}

// newestMembers returns the members of the largest cluster among given, or else of the first. A node that was cut off
// may have an old list, so the node that has committed most decides.
func (s *survey) newestMembers(given []*Node) []wire.Member {
	newest := new(wire.Status)
	for _, n := range given {
		if n.Status != nil && len(n.Status.Members) > len(newest.Members) {
			newest = n.Status
		}
	}
	for _, n := range slices.AppendSeq(slices.Clone(given), maps.Values(s.asked)) {
		if n.Status == nil {
			continue
		}
		if len(newest.Members) == 0 || n.Status.ClusterID == newest.ClusterID && n.Status.CommitIndex > newest.CommitIndex {
			newest = n.Status
		}
	}
	return newest.Members
}

// nodeOf returns the best way to a member. Its own address comes first, because a given one may be a
// load balancer. But a given one may also be the only one that works from here, such as a tunnel.
func (s *survey) nodeOf(m wire.Member, given []*Node) *Node {
	n := *cmp.Or(s.asked[m.HTTPAddress], &Node{Err: errors.New("its address is not on record")})
	if n.Err == nil && !n.is(m) {
		n = Node{Address: n.Address, Store: n.Store, Err: fmt.Errorf("%w, named %s", ErrOtherNode, n.Name)}
	}
	for _, other := range given {
		if other.is(m) && (n.Err != nil || n.Status == nil && other.Status != nil) {
			n = *other
		}
	}
	n.Name, n.Member = m.Name, &m
	return &n
}

// Each calls do for all nodes that answered, at the same time, and waits for the calls.
func Each(nodes []*Node, do func(i int, n *Node)) {
	var all sync.WaitGroup
	for i, n := range nodes {
		if n.Err == nil {
			all.Go(func() { do(i, n) })
		}
	}
	all.Wait()
}
