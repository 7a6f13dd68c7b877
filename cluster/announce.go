package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/storage"
	"github.com/fencekv/fencekv/cluster/transport"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/fsm/codec"
)

// announcer tells the other members where this node runs, and answers when they tell it the same.
// So members find each other after a move, and notice when two processes run on copies of one data
// directory. DESIGN.md says which of the two may continue.
type announcer struct {
	life      *lifetime
	members   *membership
	peers     *peers
	store     *store
	changes   *memberChanges
	heartbeat time.Duration
	log       hclog.Logger
	fail      func(error) // ends the node

	contradicted func(*fsm.Member) bool // finder.contradicts
	doubted      sync.Map               // server IDs of the members for which that was logged

	record fsm.Member // of this node, but for Moves
}

// keyReplaced is the key of the stable store for a replacement.
const keyReplaced = "fencekv/replaced"

// replacement says that another process has replaced this one in a cluster. This one must not run
// there again, because it has forgotten what the other acknowledged.
type replacement struct {
	ClusterID string
	Address   string // of the other
}

// ErrCopied means that another process runs as this node.
var ErrCopied = errors.New("another process runs as this node")

func copiedTo(address string) error {
	return fmt.Errorf("%w, at %s: only one copy of a data directory may run, and it is that one; %s", ErrCopied, address, storage.RejoinAdvice)
}

// checkReplaced refuses to run if another process has replaced this one before, or answers now at
// the address where this node ran last. In the second case this data directory is a copy.
func (a *announcer) checkReplaced() error {
	var by replacement
	if err := loadRecord(a.peers.stable, keyReplaced, &by); err != nil {
		return err
	}
	if by.Address != "" && by.ClusterID == a.members.clusterID() {
		return copiedTo(by.Address)
	}
	var former memberAddress
	if err := loadRecord(a.peers.stable, keyOwnAddress, &former); err != nil {
		return err
	}
	if address := string(former.Address); address != "" && address != a.record.RaftAddress && a.copyRunsAt(address) {
		return a.saveReplaced(address)
	}
	return nil
}

// copyRunsAt reports whether another process with a copy of this data directory answers at address.
func (a *announcer) copyRunsAt(address string) bool {
	other, err := a.askRecord(a.life.ctx, a.members.self, raft.ServerAddress(address))
	return err == nil && other.RaftAddress != a.record.RaftAddress
}

// saveReplaced records that the process at address has replaced this one. It returns the error
// with which this one must stop.
func (a *announcer) saveReplaced(address string) error {
	return errors.Join(copiedTo(address), saveRecord(a.peers.stable, keyReplaced, replacement{a.members.clusterID(), address}))
}

// run announces this node once to every other member. It does so again while the committed record
// of this node is out of date. It also does while this node hears no leader, because the others
// may know it at another address, or have a leader that it does not know yet.
func (a *announcer) run() {
	defer func() { a.peers.updateFromState(a.store.head.Load()) }() // members may move while this node is down
	told := map[raft.ServerID]bool{}
	for {
		a.peers.updateFromState(a.store.head.Load())
		own := a.ownRecord()
		m := a.store.head.Load().Member(own.Name)
		recorded := m != nil && *m == own
		_, heard := a.members.otherLeader()
		switch leads := a.members.leads(); {
		case leads && !recorded:
			if err := a.changes.updateRecord(a.life.ctx, 2*a.heartbeat, own); err != nil {
				a.log.Debug("own record not committed", "error", err)
			}
		case !leads && (!heard || !recorded):
			clear(told)
		}
		others := slices.DeleteFunc(slices.Clone(a.members.servers()), func(s raft.Server) bool { return s.ID == a.members.self || told[s.ID] })
		for _, id := range a.announceTo(others, encodeMember(own)) {
			told[id] = true
		}
		if !a.life.pause(tickEvery / 2) {
			return
		}
	}
}

// announceTo sends this node's record to all servers at once, because some may be silent. It
// returns those that have adopted it.
func (a *announcer) announceTo(servers []raft.Server, record []byte) (told []raft.ServerID) {
	ctx, cancel := context.WithTimeout(a.life.ctx, 4*a.heartbeat)
	defer cancel()
	for i, err := range askAll(servers, func(s raft.Server) error { return a.announceToOne(ctx, s, record) }) {
		if err != nil {
			a.log.Debug("announce", "to", servers[i].ID, "error", err)
			continue
		}
		told = append(told, servers[i].ID)
	}
	return told
}

// announceReply answers an announcement.
type announceReply struct {
	Elsewhere string      // address of the process that has replaced the caller; empty if there is none
	Places    addressBook // addresses of the other members; the caller may have missed changes

	// The addresses in the state, and its index. A caller that has adopted a copy of the leader gets no entries.
	Committed addressBook
	Index     uint64

	Introduction introduction
}

func (a *announcer) announceToOne(ctx context.Context, s raft.Server, record []byte) error {
	answer, err := a.peers.call(ctx, s, methodAnnounce, record)
	var reply announceReply
	if err == nil {
		err = json.Unmarshal(answer, &reply)
	}
	switch {
	case errors.Is(err, transport.ErrRemoved):
		a.fail(&Error{Reason: Removed})
	case err != nil:
		return err
	case reply.Elsewhere != "" && a.copyRunsAt(reply.Elsewhere):
		a.fail(a.saveReplaced(reply.Elsewhere))
	case reply.Elsewhere != "":
		a.fail(copiedTo(reply.Elsewhere)) // without a proof, this node may try again
	}
	a.members.rememberIntroduction(s.ID, reply.Introduction)
	a.peers.update(false, slices.DeleteFunc(reply.Places.records(), a.contradicted)...)
	if reply.Index > a.store.head.Load().Index {
		a.peers.update(true, reply.Committed.records()...)
	}
	return nil
}

// serveAnnounce adopts the address at which a member runs. If the cluster works with another
// process instead, the answer says so, and the caller must stop.
func (a *announcer) serveAnnounce(ctx context.Context, from raft.ServerID, payload []byte) ([]byte, error) {
	announced, err := decodeMember(from, payload)
	if err != nil {
		return nil, err
	}
	found, err := a.findMember(ctx, from, announced.RaftAddress)
	if err != nil {
		return nil, err
	}
	if !a.members.expects(from) { // it may have delayed its answer
		return nil, fmt.Errorf("%s is no member any more", from)
	}
	a.peers.updateFromState(a.store.head.Load())
	if a.contradicted(found) {
		if _, warned := a.doubted.LoadOrStore(from, true); !warned {
			a.log.Warn("a member runs at another URL than --peers names: correct --peers, or stop it if it is an old copy",
				"server", from, "url", found.HTTPAddress)
		}
		return nil, fmt.Errorf("%s is expected at another URL than %s", from, found.HTTPAddress)
	}
	a.peers.update(false, found)
	known, leads := string(a.peers.addressOf(from)), a.members.leads()
	m := a.store.head.Load().Member(found.Name)
	if leads && known == found.RaftAddress && (m == nil || *m != *found) {
		if err := a.changes.updateRecord(ctx, a.heartbeat, *found); err != nil {
			return nil, err
		}
	}
	if known == announced.RaftAddress {
		head := a.store.head.Load()
		return json.Marshal(announceReply{
			Places: *a.peers.others.Load(), Committed: a.peers.committedIn(head), Index: head.Index, Introduction: a.members.introduce(),
		})
	}
	// A follower may be the last to know, so it only trusts what is committed.
	if leads || m != nil && m.ServerID == string(from) && m.RaftAddress == known && m.Moves >= announced.Moves {
		return json.Marshal(announceReply{Elsewhere: known})
	}
	return nil, fmt.Errorf("%s still runs at %s", from, known)
}

// findMember asks a member for its record at its known address. If there is no answer, it asks at
// the announced address.
func (a *announcer) findMember(ctx context.Context, id raft.ServerID, announced string) (*fsm.Member, error) {
	known := a.peers.addressOf(id)
	found, err := a.askRecord(ctx, id, known)
	if err != nil && string(known) != announced {
		found, err = a.askRecord(ctx, id, raft.ServerAddress(announced))
	}
	if err != nil {
		return nil, fmt.Errorf("find %s: %w", id, err)
	}
	return found, nil
}

// askRecord asks the process at address for its member record. Only one with the key of the node id
// can answer.
func (a *announcer) askRecord(ctx context.Context, id raft.ServerID, address raft.ServerAddress) (*fsm.Member, error) {
	ctx, cancel := context.WithTimeout(ctx, presenceLimit)
	defer cancel()
	record, err := a.peers.caller.Call(ctx, id, address, methodRecord, nil)
	if err != nil {
		return nil, err
	}
	return decodeMember(id, record)
}

func (a *announcer) ownRecord() fsm.Member {
	own := a.record
	own.Moves = a.peers.own.Moves
	return own
}

func encodeMember(m fsm.Member) []byte {
	var e codec.Encoder
	fsm.EncodeMember(&e, &m)
	return e.Bytes
}

// decodeMember decodes the record of the node id, and refuses that of any other. It also refuses a record
// that says the node has never run, because a removed member could join again with that.
func decodeMember(id raft.ServerID, record []byte) (*fsm.Member, error) {
	d := codec.NewDecoder(record)
	m := fsm.DecodeMember(d)
	if err := d.Close(); err != nil {
		return nil, err
	}
	if m.ServerID != string(id) || m.Name != NameOf(id) || !m.HasRun() {
		return nil, &Error{Reason: Conflict}
	}
	return &m, nil
}
