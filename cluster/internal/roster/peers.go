package roster

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/records"
	"github.com/fencekv/fencekv/cluster/transport"
	"github.com/fencekv/fencekv/fsm"
)

// Keys of the stable store.
const (
	KeyOwnAddress  = "fencekv/place"  // where this node was reached when it last ran
	keyAddressBook = "fencekv/places" // where it reached the others
)

// MemberAddress is the address of a member, and how often it has changed so far.
type MemberAddress struct {
	Address raftfix.ServerAddress
	Moves   uint64
}

// ownAddress is the record under KeyOwnAddress.
type ownAddress struct {
	MemberAddress
	Unsettled bool `json:",omitempty"` // the node has heard no leader since it moved
}

// AddressBook has the addresses of the members, by server ID. The node keeps them outside the
// replicated state, because it needs them before it hears a leader: members that have moved must
// find each other to elect one.
//
// Raft's own configuration keeps the address at which a member joined. It is never changed. Raft
// would follow the change with a data race (hashicorp/raft 1.7.3: replicateTo reads
// followerReplication.peer without its lock).
type AddressBook map[raftfix.ServerID]MemberAddress

// Records returns the addresses as member records without URLs.
func (b AddressBook) Records() (records []*fsm.Member) {
	for id, at := range b {
		records = append(records, &fsm.Member{ServerID: string(id), RaftAddress: string(at.Address), Moves: at.Moves})
	}
	return records
}

// Peers calls the other members, and keeps the address book: where each member is reached.
type Peers struct {
	members *Membership
	Caller  transport.Caller
	Stable  raftfix.StableStore // keeps the addresses
	log     hclog.Logger
	fail    func(error) // ends the node

	Own       MemberAddress               // where this node is reached; set before Raft starts
	Unsettled atomic.Bool                 // see ownAddress
	moving    sync.Mutex                  // held to change others
	Others    atomic.Pointer[AddressBook] // where the others are
}

// NewPeers returns peers with an empty address book, see Open.
func NewPeers(members *Membership, caller transport.Caller, stable raftfix.StableStore, log hclog.Logger, fail func(error)) *Peers {
	p := &Peers{members: members, Caller: caller, Stable: stable, log: log, fail: fail}
	p.Others.Store(&AddressBook{})
	return p
}

// Open reads where the others were, and records that this node is at address now.
func (p *Peers) Open(address raftfix.ServerAddress) error {
	others := AddressBook{}
	if err := records.Load(p.Stable, keyAddressBook, &others); err != nil {
		return err
	}
	p.Others.Store(&others)
	var own ownAddress
	if err := records.Load(p.Stable, KeyOwnAddress, &own); err != nil {
		return err
	}
	if own.Address != "" && own.Address != address {
		own.Moves++
		own.Unsettled = true
	}
	own.Address = address
	p.Own = own.MemberAddress
	p.Unsettled.Store(own.Unsettled)
	return records.Save(p.Stable, KeyOwnAddress, own)
}

// Settle records that this node has heard a leader at its address. If that can't be saved, the next call
// tries again.
func (p *Peers) Settle() {
	if p.Unsettled.Load() && records.Save(p.Stable, KeyOwnAddress, ownAddress{MemberAddress: p.Own}) == nil {
		p.Unsettled.Store(false)
	}
}

// Call calls a member, and waits for the answer.
func (p *Peers) Call(ctx context.Context, s raftfix.Server, method byte, payload []byte) ([]byte, error) {
	return p.Caller.Call(ctx, s.ID, p.Address(s), method, payload)
}

// Start is Call for a caller that does not wait.
func (p *Peers) Start(s raftfix.Server, method byte, payload []byte, done transport.Answer) transport.Pending {
	return p.Caller.Start(s.ID, p.Address(s), method, payload, done)
}

// AskNumber calls a member that answers with EncodeNumber.
func (p *Peers) AskNumber(ctx context.Context, s raftfix.Server, method byte) (uint64, error) {
	return decodeNumber(p.Call(ctx, s, method, nil))
}

// Responds reports whether a member runs Raft, and answers. A new one may not have heard of any term yet.
func (p *Peers) Responds(ctx context.Context, s raftfix.Server) bool {
	if s.ID == p.members.Self {
		return true
	}
	_, err := p.AskNumber(ctx, s, MethodTerm)
	return err == nil
}

// Address returns where s is reached: where it was found last, or else where it joined.
func (p *Peers) Address(s raftfix.Server) raftfix.ServerAddress {
	if s.ID == p.members.Self {
		return p.Own.Address
	}
	if found, ok := (*p.Others.Load())[s.ID]; ok {
		return found.Address
	}
	return raftfix.JoinedAt(s)
}

// AddressOf returns where the member id is reached. It is empty if id is not a member.
func (p *Peers) AddressOf(id raftfix.ServerID) raftfix.ServerAddress {
	for _, s := range p.members.Servers() {
		if s.ID == id {
			return p.Address(s)
		}
	}
	return ""
}

// UpdateFromState adopts the addresses in the committed member records.
func (p *Peers) UpdateFromState(head *fsm.Head) { p.Update(true, p.CommittedIn(head).Records()...) }

// CommittedIn returns the addresses in the committed member records.
func (p *Peers) CommittedIn(head *fsm.Head) AddressBook {
	committed := AddressBook{}
	for _, s := range p.members.Servers() {
		if record := head.Member(raftfix.NameOf(s.ID)); record != nil {
			committed[raftfix.ServerID(record.ServerID)] = MemberAddress{raftfix.ServerAddress(record.RaftAddress), record.Moves}
		}
	}
	return committed
}

// Update adopts the addresses of members that have moved since they were last found. If two
// copies of a member have moved equally often, the address in the committed record wins. A node
// that cannot save the addresses stops.
func (p *Peers) Update(committed bool, found ...*fsm.Member) {
	p.moving.Lock()
	defer p.moving.Unlock()
	known := *p.Others.Load()
	next := maps.Clone(known)
	for _, record := range found {
		id, now := raftfix.ServerID(record.ServerID), MemberAddress{raftfix.ServerAddress(record.RaftAddress), record.Moves}
		was, ok := known[id]
		newer := !ok || was.Moves < now.Moves || committed && was.Moves == now.Moves
		if newer && was != now && p.members.Has(id) {
			p.log.Info("member found", "server", id, "address", now.Address, "moves", now.Moves)
			next[id] = now
		}
	}
	maps.DeleteFunc(next, func(id raftfix.ServerID, _ MemberAddress) bool { return !p.members.Has(id) })
	if maps.Equal(next, known) {
		return
	}
	if err := records.Save(p.Stable, keyAddressBook, next); err != nil {
		p.fail(err)
		return
	}
	p.Others.Store(&next)
}
