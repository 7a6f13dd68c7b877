package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/transport"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/fsm/codec"
)

// Keys of the stable store.
const (
	keyOwnAddress  = "fencekv/place"  // where this node was reached when it last ran
	keyAddressBook = "fencekv/places" // where it reached the others
)

// memberAddress is the address of a member, and how often it has changed so far.
type memberAddress struct {
	Address raft.ServerAddress
	Moves   uint64
}

// ownAddress is the record under keyOwnAddress.
type ownAddress struct {
	memberAddress
	Unsettled bool `json:",omitempty"` // the node has heard no leader since it moved
}

// addressBook has the addresses of the members, by server ID. The node keeps them outside the
// replicated state, because it needs them before it hears a leader: members that have moved must
// find each other to elect one.
//
// Raft's own configuration keeps the address at which a member joined. It is never changed. Raft
// would follow the change with a data race (hashicorp/raft 1.7.3: replicateTo reads
// followerReplication.peer without its lock).
type addressBook map[raft.ServerID]memberAddress

// records returns the addresses as member records without URLs.
func (b addressBook) records() (records []*fsm.Member) {
	for id, at := range b {
		records = append(records, &fsm.Member{ServerID: string(id), RaftAddress: string(at.Address), Moves: at.Moves})
	}
	return records
}

// peers calls the other members, and keeps the address book: where each member is reached.
type peers struct {
	members *membership
	caller  transport.Caller
	stable  raft.StableStore // keeps the addresses
	log     hclog.Logger
	fail    func(error) // ends the node

	own       memberAddress               // where this node is reached; set before Raft starts
	unsettled atomic.Bool                 // see ownAddress
	moving    sync.Mutex                  // held to change others
	others    atomic.Pointer[addressBook] // where the others are
}

func newPeers(members *membership, caller transport.Caller, stable raft.StableStore, log hclog.Logger, fail func(error)) *peers {
	p := &peers{members: members, caller: caller, stable: stable, log: log, fail: fail}
	p.others.Store(&addressBook{})
	return p
}

// open reads where the others were, and records that this node is at address now.
func (p *peers) open(address raft.ServerAddress) error {
	others := addressBook{}
	if err := loadRecord(p.stable, keyAddressBook, &others); err != nil {
		return err
	}
	p.others.Store(&others)
	var own ownAddress
	if err := loadRecord(p.stable, keyOwnAddress, &own); err != nil {
		return err
	}
	if own.Address != "" && own.Address != address {
		own.Moves++
		own.Unsettled = true
	}
	own.Address = address
	p.own = own.memberAddress
	p.unsettled.Store(own.Unsettled)
	return saveRecord(p.stable, keyOwnAddress, own)
}

// settle records that this node has heard a leader at its address. If that can't be saved, the next call
// tries again.
func (p *peers) settle() {
	if p.unsettled.Load() && saveRecord(p.stable, keyOwnAddress, ownAddress{memberAddress: p.own}) == nil {
		p.unsettled.Store(false)
	}
}

func (p *peers) call(ctx context.Context, s raft.Server, method byte, payload []byte) ([]byte, error) {
	return p.caller.Call(ctx, s.ID, p.address(s), method, payload)
}

func (p *peers) start(s raft.Server, method byte, payload []byte, done transport.Answer) transport.Pending {
	return p.caller.Start(s.ID, p.address(s), method, payload, done)
}

// askNumber calls a member that answers with encodeNumber.
func (p *peers) askNumber(ctx context.Context, s raft.Server, method byte) (uint64, error) {
	return decodeNumber(p.call(ctx, s, method, nil))
}

func decodeNumber(reply []byte, err error) (uint64, error) {
	if err != nil {
		return 0, err
	}
	d := codec.NewDecoder(reply)
	number := d.Uint()
	return number, d.Close()
}

// termOf returns the current term of a member, or 0 if it does not answer.
func (p *peers) termOf(ctx context.Context, s raft.Server) uint64 {
	if s.ID == p.members.self {
		return p.members.raft.Load().CurrentTerm()
	}
	term, err := p.askNumber(ctx, s, methodTerm)
	if err != nil {
		return 0
	}
	return term
}

// address returns where s is reached: where it was found last, or else where it joined.
func (p *peers) address(s raft.Server) raft.ServerAddress {
	if s.ID == p.members.self {
		return p.own.Address
	}
	if found, ok := (*p.others.Load())[s.ID]; ok {
		return found.Address
	}
	return joinedAt(s)
}

// addressOf returns where the member id is reached. It is empty if id is not a member.
func (p *peers) addressOf(id raft.ServerID) raft.ServerAddress {
	for _, s := range p.members.servers() {
		if s.ID == id {
			return p.address(s)
		}
	}
	return ""
}

// updateFromState adopts the addresses in the committed member records.
func (p *peers) updateFromState(head *fsm.Head) { p.update(true, p.committedIn(head).records()...) }

// committedIn returns the addresses in the committed member records.
func (p *peers) committedIn(head *fsm.Head) addressBook {
	committed := addressBook{}
	for _, s := range p.members.servers() {
		if record := head.Member(NameOf(s.ID)); record != nil {
			committed[raft.ServerID(record.ServerID)] = memberAddress{raft.ServerAddress(record.RaftAddress), record.Moves}
		}
	}
	return committed
}

// update adopts the addresses of members that have moved since they were last found. If two
// copies of a member have moved equally often, the address in the committed record wins. A node
// that cannot save the addresses stops.
func (p *peers) update(committed bool, records ...*fsm.Member) {
	p.moving.Lock()
	defer p.moving.Unlock()
	known := *p.others.Load()
	next := maps.Clone(known)
	for _, record := range records {
		id, now := raft.ServerID(record.ServerID), memberAddress{raft.ServerAddress(record.RaftAddress), record.Moves}
		was, ok := known[id]
		newer := !ok || was.Moves < now.Moves || committed && was.Moves == now.Moves
		if newer && was != now && p.members.has(id) {
			p.log.Info("member found", "server", id, "address", now.Address, "moves", now.Moves)
			next[id] = now
		}
	}
	maps.DeleteFunc(next, func(id raft.ServerID, _ memberAddress) bool { return !p.members.has(id) })
	if maps.Equal(next, known) {
		return
	}
	if err := saveRecord(p.stable, keyAddressBook, next); err != nil {
		p.fail(err)
		return
	}
	p.others.Store(&next)
}

// loadRecord reads what saveRecord saved under key. It leaves record alone if there is nothing.
func loadRecord(from raft.StableStore, key string, record any) error {
	saved, _ := from.Get([]byte(key))
	if len(saved) == 0 {
		return nil
	}
	if err := json.Unmarshal(saved, record); err != nil {
		return fmt.Errorf("read %s: %w", key, err)
	}
	return nil
}

func saveRecord(to raft.StableStore, key string, record any) error {
	encoded, err := json.Marshal(record)
	if err == nil {
		err = to.Set([]byte(key), encoded)
	}
	if err != nil {
		return fmt.Errorf("record %s: %w", key, err)
	}
	return nil
}
