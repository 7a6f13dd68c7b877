// Package sim simulates a network and disks for tests that run in a bubble of testing/synctest.
package sim

import (
	"context"
	"errors"
	"math/rand/v2"
	tcp "net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// PeerPort is the port on which every node listens for the others.
const PeerPort = 8701

// Network connects machines, which have names. Faults apply to all ports of a machine.
type Network struct {
	machines atomic.Pointer[[]string]
	slow     time.Duration // maximum delay of a message

	mu       sync.Mutex
	links    map[[2]string]Link                            // faults by sender and receiver
	healed   chan struct{}                                 // closed and replaced by Heal
	rule     func(Message) (hold time.Duration, lost bool) // set by a story, applies in addition to links; nil for none
	rng      *rand.Rand
	ports    map[portID]*port
	conns    map[*conn]bool
	dials    int
	distance time.Duration // least delay of a message
	resumes  time.Time     // the end of the last pause

	refusing  map[[2]string]bool // by dialer and port, see Refuse
	holds     []*hold
	heldKinds map[Kind]int // how many packets were held back
}

// Link is the fault of one direction between two nodes.
type Link struct {
	Lost     bool          // nothing arrives
	Reported bool          // the sender gets an error
	Slow     time.Duration // maximum additional delay
	Rate     int           // bytes per second of each connection; 0 for no limit
	NoDial   bool          // the sender can't open connections, but can use those of the receiver
}

// Message is a request or an answer, either Raft's own or of a call between nodes.
type Message struct {
	From, To     string
	Raft, Answer bool
	Kind         Kind

	delays Delays // nil for random ones
}

// Delays replace the random delays of a connection, which depend on the order in which goroutines run.
type Delays interface {
	// Now returns the delay of a message that is sent now.
	Now() time.Duration
}

type delaysKey struct{}

// WithDelays returns a context for Dial. d may be nil.
func WithDelays(ctx context.Context, d Delays) context.Context {
	return context.WithValue(ctx, delaysKey{}, d)
}

// ErrCut is the error of a message whose loss is reported.
var ErrCut = errors.New("network cut")

var errBroke = errors.New("connection broke after a silence")

// NewNetwork returns a network without faults, in which a message takes up to slow.
func NewNetwork(seed uint64, slow time.Duration, machines ...string) *Network {
	net := &Network{
		links: map[[2]string]Link{}, healed: make(chan struct{}), ports: map[portID]*port{},
		conns: map[*conn]bool{}, rng: rand.New(rand.NewPCG(seed, 1)), slow: slow,
		heldKinds: map[Kind]int{}, refusing: map[[2]string]bool{},
	}
	net.SetMachines(machines)
	return net
}

// SetMachines says which machines there are. The place of a name decides its address.
func (net *Network) SetMachines(names []string) { net.machines.Store(&names) }

// Place returns the place of a name among the machines.
func (net *Network) Place(name string) int { return slices.Index(*net.machines.Load(), name) }

// Address returns the address of a machine's port.
func (net *Network) Address(name string, number int) *tcp.TCPAddr {
	return &tcp.TCPAddr{IP: tcp.IPv4(10, 0, 0, byte(net.Place(name)+1)), Port: number}
}

func (net *Network) nameAt(address netip.Addr) string {
	for _, name := range *net.machines.Load() {
		if net.Address(name, 0).IP.Equal(address.AsSlice()) {
			return name
		}
	}
	return "" // no machine has this address
}

// Isolate cuts a node off in both directions. Senders get errors.
func (net *Network) Isolate(name string) { net.cutOff(name, Link{Lost: true, Reported: true}) }

// Silence cuts a node off like a firewall that drops packets. Senders get no errors, and wait until
// they time out.
func (net *Network) Silence(name string) { net.cutOff(name, Link{Lost: true}) }

func (net *Network) cutOff(name string, fault Link) {
	for _, other := range *net.machines.Load() {
		if other != name {
			net.SetLink(name, other, fault)
			net.SetLink(other, name, fault)
		}
	}
}

// SetLink sets the fault of one direction between two nodes.
func (net *Network) SetLink(from, to string, fault Link) {
	net.mu.Lock()
	defer net.mu.Unlock()
	net.links[[2]string{from, to}] = fault
	for conn := range net.conns {
		if p := conn.out; p.From == from && p.To == to && (fault.Reported || fault.NoDial && !p.Answer) {
			conn.sever()
		}
	}
}

// Pause stops all machines for d, as if their host had no processor for them. Nothing arrives, and the timers of
// After wait. Other timers fire, as they would right after a real pause.
func (net *Network) Pause(d time.Duration) {
	net.mu.Lock()
	net.resumes = time.Now().Add(d)
	net.mu.Unlock()
	time.Sleep(d)
}

// After is time.After for a machine that Pause can stop.
func (net *Network) After(d time.Duration) <-chan time.Time {
	fired := make(chan time.Time, 1)
	var fire func()
	fire = func() {
		net.mu.Lock()
		defer net.mu.Unlock()
		if paused := time.Until(net.resumes); paused > 0 {
			time.AfterFunc(paused, fire)
		} else {
			fired <- time.Now()
		}
	}
	time.AfterFunc(d, fire)
	return fired
}

// Heal ends the faults of all links.
func (net *Network) Heal() {
	net.mu.Lock()
	defer net.mu.Unlock()
	clear(net.links)
	close(net.healed)
	net.healed = make(chan struct{})
	net.resume()
}

// SetDistance adds so much to the delay of every message. It is no fault, so Heal leaves it.
func (net *Network) SetDistance(oneWay time.Duration) {
	net.mu.Lock()
	defer net.mu.Unlock()
	net.distance = oneWay
}

// SetRule sets the rule of a story, which decides about each message.
func (net *Network) SetRule(rule func(Message) (time.Duration, bool)) {
	net.mu.Lock()
	defer net.mu.Unlock()
	net.rule = rule
}

// decideDelivery decides what happens to a message. Callers hold mu.
func (net *Network) decideDelivery(m Message) (delay time.Duration, lost, reported bool) {
	link := net.links[[2]string{m.From, m.To}]
	delay = net.distance + time.Duration(net.rng.Int64N(int64(net.slow+link.Slow)+1))
	if m.delays != nil {
		delay = net.distance + m.delays.Now()
	}
	if net.rule != nil {
		hold, loses := net.rule(m)
		return delay + hold, link.Lost || loses, link.Reported
	}
	return delay, link.Lost, link.Reported
}

// Deliver waits until a message has arrived. It is for messages outside of connections.
func (net *Network) Deliver(ctx context.Context, m Message) error {
	net.mu.Lock()
	delay, lost, reported := net.decideDelivery(m)
	healed := net.healed
	net.mu.Unlock()
	if reported {
		return ErrCut
	}
	arrival := net.After(delay)
	if lost {
		arrival = nil
	} else {
		healed = nil
	}
	select {
	case <-arrival:
		return nil
	case <-healed:
		return errBroke
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Forget drops all packets of the connections that exist between two nodes, like a firewall that was
// restarted. New connections work. It chooses Raft's streams, the others, or both.
func (net *Network) Forget(one, other string, streams, calls bool) {
	net.mu.Lock()
	defer net.mu.Unlock()
	for conn := range net.conns {
		p := conn.out
		between := p.From == one && p.To == other || p.From == other && p.To == one
		if between && (p.Raft && streams || !p.Raft && calls) {
			p.mute = true
		}
	}
}

// Refuse makes a live node look dead to others, as a firewall can: its connections to them break, and
// its port refuses theirs. It can still connect to them.
func (net *Network) Refuse(name string, others ...string) (end func()) {
	net.mu.Lock()
	defer net.mu.Unlock()
	for _, other := range others {
		net.refusing[[2]string{other, name}] = true
		for conn := range net.conns {
			if conn.out.From == name && conn.out.To == other {
				conn.sever()
			}
		}
	}
	return func() {
		net.mu.Lock()
		defer net.mu.Unlock()
		clear(net.refusing)
	}
}
