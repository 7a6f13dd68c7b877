// Package discovery finds members that have moved, and notices two processes with one identity.
package discovery

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/internal/machine"
	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/records"
	"github.com/fencekv/fencekv/cluster/internal/roster"
	"github.com/fencekv/fencekv/cluster/transport"
	"github.com/fencekv/fencekv/fsm"
)

// lookEvery is how often a node checks whether it must announce itself or search for the others.
const lookEvery = 500 * time.Millisecond

// Announcer tells the other members where this node runs, and answers when they tell it the same.
// So members find each other after a move, and notice when two processes run on copies of one data
// directory. DESIGN.md says which of the two may continue.
type Announcer struct {
	Life         *lifetime.Lifetime
	Members      *roster.Membership
	Peers        *roster.Peers
	Store        *machine.Store
	UpdateRecord func(ctx context.Context, m fsm.Member) error
	Heartbeat    time.Duration
	Log          hclog.Logger
	Fail         func(error) // ends the node
	Removed      error       // with which a node ends that is no member any more

	Contradicted func(*fsm.Member) bool // finder.contradicts
	doubted      sync.Map               // server IDs of the members for which that was logged

	Record fsm.Member // of this node, but for Moves

	checking sync.Map // server IDs of the members that CheckMove is asking
}

// CheckNoOriginal bans this node if another process answers at the address where it ran last. This data
// directory is a copy then.
func (a *Announcer) CheckNoOriginal() error {
	var former roster.MemberAddress
	if err := records.Load(a.Peers.Stable, roster.KeyOwnAddress, &former); err != nil {
		return err
	}
	if address := string(former.Address); address != "" && address != a.Record.RaftAddress && a.copyRunsAt(address) {
		return a.replacedBy(address).Impose(a.Peers.Stable)
	}
	return nil
}

// copyRunsAt reports whether another process with a copy of this data directory answers at address.
func (a *Announcer) copyRunsAt(address string) bool {
	other, err := a.askRecord(a.Life.Ctx, a.Members.Self, raftfix.ServerAddress(address))
	return err == nil && other.RaftAddress != a.Record.RaftAddress
}

// replacedBy returns the ban of this process, if the one at address has replaced it.
func (a *Announcer) replacedBy(address string) records.Ban {
	return records.Ban{Cause: records.Replaced, ClusterID: a.Members.ClusterID(), Address: address}
}

// Run announces this node once to every other member. It does so again while the committed record
// of this node is out of date. It also does while this node hears no leader, because the others
// may know it at another address, or have a leader that it does not know yet.
func (a *Announcer) Run() {
	defer func() { a.Peers.UpdateFromState(a.Store.Head.Load()) }() // members may move while this node is down
	told := map[raftfix.ServerID]bool{}
	for {
		a.Peers.UpdateFromState(a.Store.Head.Load())
		own := a.OwnRecord()
		m := a.Store.Head.Load().Member(own.Name)
		recorded := m != nil && *m == own
		_, heard := a.Members.OtherLeader()
		switch leads := a.Members.Leads(); {
		case leads && !recorded:
			if err := a.UpdateRecord(a.Life.Ctx, own); err != nil {
				a.Log.Debug("own record not committed", "error", err)
			}
		case !leads && (!heard || !recorded):
			clear(told)
		}
		others := slices.DeleteFunc(slices.Clone(a.Members.Servers()), func(s raftfix.Server) bool { return s.ID == a.Members.Self || told[s.ID] })
		for _, id := range a.announceTo(others, roster.EncodeMember(own)) {
			told[id] = true
		}
		if !a.Life.PauseAbout(lookEvery) {
			return
		}
	}
}

// announceTo sends this node's record to all servers at once, because some may be silent. It
// returns those that have adopted it.
func (a *Announcer) announceTo(servers []raftfix.Server, record []byte) (told []raftfix.ServerID) {
	ctx, cancel := context.WithTimeout(a.Life.Ctx, 4*a.Heartbeat)
	defer cancel()
	for i, err := range roster.AskAll(servers, func(s raftfix.Server) error { return a.announceToOne(ctx, s, record) }) {
		if err != nil {
			a.Log.Debug("announce", "to", servers[i].ID, "error", err)
			continue
		}
		told = append(told, servers[i].ID)
	}
	return told
}

// announceReply answers an announcement.
type announceReply struct {
	Elsewhere string             // address of the process that has replaced the caller; empty if there is none
	Places    roster.AddressBook // addresses of the other members; the caller may have missed changes

	// The addresses in the state, and its index. A caller that has adopted a copy of the leader gets no entries.
	Committed roster.AddressBook
	Index     uint64

	Introduction roster.Introduction
}

func (a *Announcer) announceToOne(ctx context.Context, s raftfix.Server, record []byte) error {
	answer, err := a.Peers.Call(ctx, s, roster.MethodAnnounce, record)
	var reply announceReply
	if err == nil {
		err = json.Unmarshal(answer, &reply)
	}
	switch {
	case errors.Is(err, transport.ErrRemoved):
		a.Fail(a.Removed)
	case err != nil:
		return err
	case reply.Elsewhere != "" && a.copyRunsAt(reply.Elsewhere):
		a.Fail(a.replacedBy(reply.Elsewhere).Impose(a.Peers.Stable))
	case reply.Elsewhere != "":
		a.Fail(a.replacedBy(reply.Elsewhere)) // without a proof, this node may try again
	}
	a.Members.RememberIntroduction(s.ID, reply.Introduction)
	a.Peers.Update(false, slices.DeleteFunc(reply.Places.Records(), a.Contradicted)...)
	if reply.Index > a.Store.Head.Load().Index {
		a.Peers.Update(true, reply.Committed.Records()...)
	}
	return nil
}

// ServeAnnounce adopts the address at which a member runs. If the cluster works with another
// process instead, the answer says so, and the caller must stop.
func (a *Announcer) ServeAnnounce(ctx context.Context, from raftfix.ServerID, payload []byte) ([]byte, error) {
	announced, err := roster.DecodeMember(from, payload)
	if err != nil {
		return nil, err
	}
	found, err := a.adopt(ctx, from, announced.RaftAddress)
	if err != nil {
		return nil, err
	}
	known, leads := string(a.Peers.AddressOf(from)), a.Members.Leads()
	m := a.Store.Head.Load().Member(found.Name)
	if leads && known == found.RaftAddress && (m == nil || *m != *found) {
		if err := a.UpdateRecord(ctx, *found); err != nil {
			return nil, err
		}
	}
	if known == announced.RaftAddress {
		head := a.Store.Head.Load()
		return json.Marshal(announceReply{
			Places: *a.Peers.Others.Load(), Committed: a.Peers.CommittedIn(head), Index: head.Index, Introduction: a.Members.Introduce(),
		})
	}
	// A follower may be the last to know, so it only trusts what is committed.
	if leads || m != nil && m.ServerID == string(from) && m.RaftAddress == known && m.Moves >= announced.Moves {
		return json.Marshal(announceReply{Elsewhere: known})
	}
	return nil, fmt.Errorf("%s still runs at %s", from, known)
}

// CheckMove treats a call of Raft from an unexpected address as an announcement, and does not wait for the result.
// A node that catches up learns where its leader has joined before it learns of a later move. That leader's own
// announcement may come too late, or wait for a commit that needs this node.
func (a *Announcer) CheckMove(from raftfix.ServerID, address raftfix.ServerAddress) {
	if _, busy := a.checking.LoadOrStore(from, true); busy {
		return
	}
	a.Life.Run(func() {
		defer a.checking.Delete(from)
		if _, err := a.adopt(a.Life.Ctx, from, string(address)); err != nil {
			a.Log.Debug("check a move", "server", from, "error", err)
		}
	})
}

// adopt finds out where a member runs that has named this address, and updates the address book.
func (a *Announcer) adopt(ctx context.Context, from raftfix.ServerID, address string) (*fsm.Member, error) {
	found, err := a.findMember(ctx, from, address)
	if err != nil {
		return nil, err
	}
	if !a.Members.Expects(from) { // it may have delayed its answer
		return nil, fmt.Errorf("%s is no member any more", from)
	}
	a.Peers.UpdateFromState(a.Store.Head.Load())
	if a.Contradicted(found) {
		if _, warned := a.doubted.LoadOrStore(from, true); !warned {
			a.Log.Warn("a member runs at another URL than --peers names: correct --peers, or stop it if it is an old copy",
				"server", from, "url", found.HTTPAddress)
		}
		return nil, fmt.Errorf("%s is expected at another URL than %s", from, found.HTTPAddress)
	}
	a.Peers.Update(false, found)
	return found, nil
}

// findMember asks a member for its record at its known address. If there is no answer, it asks at
// the announced address.
func (a *Announcer) findMember(ctx context.Context, id raftfix.ServerID, announced string) (*fsm.Member, error) {
	known := a.Peers.AddressOf(id)
	found, err := a.askRecord(ctx, id, known)
	if err != nil && string(known) != announced {
		found, err = a.askRecord(ctx, id, raftfix.ServerAddress(announced))
	}
	if err != nil {
		return nil, fmt.Errorf("find %s: %w", id, err)
	}
	return found, nil
}

// askRecord asks the process at address for its member record. Only one with the key of the node id
// can answer.
func (a *Announcer) askRecord(ctx context.Context, id raftfix.ServerID, address raftfix.ServerAddress) (*fsm.Member, error) {
	ctx, cancel := context.WithTimeout(ctx, roster.PresenceLimit)
	defer cancel()
	record, err := a.Peers.Caller.Call(ctx, id, address, roster.MethodRecord, nil)
	if err != nil {
		return nil, err
	}
	return roster.DecodeMember(id, record)
}

// OwnRecord returns the record that this node announces.
func (a *Announcer) OwnRecord() fsm.Member {
	own := a.Record
	own.Moves = a.Peers.Own.Moves
	return own
}
