package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/roster"
	"github.com/fencekv/fencekv/cluster/storage"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/snapshot"
)

// backupRoom finds out how much a backup must leave free on a disk that has the data of nodes.
type backupRoom struct {
	own      *storage.Room
	others   func(context.Context) []storage.Usage // of the other members that respond
	nextSize func() uint64                         // a quick guess at the size of a snapshot, which is rarely too low
}

// nodesOn returns the members whose data is on a disk. A disk without an ID has only this node.
func (r backupRoom) nodesOn(ctx context.Context, disk string, own storage.Usage) []storage.Usage {
	nodes := []storage.Usage{own}
	if disk == "" {
		return nodes
	}
	return slices.DeleteFunc(append(nodes, r.others(ctx)...), func(u storage.Usage) bool { return u.Disk != disk })
}

// measure returns the size of a backup, and the bytes that it must leave on the disk of nodes. The exact size costs as
// much as the backup itself, so the guess is used if it fits.
func (r backupRoom) measure(state *fsm.State, nodes []storage.Usage) (size, leave uint64, err error) {
	size = r.nextSize()
	if leave = storage.Reserve(nodes, size); nodes[0].Free >= 2*size+leave {
		return size, leave, nil
	}
	info, err := snapshot.Write(io.Discard, state)
	return uint64(info.Bytes), storage.Reserve(nodes, uint64(info.Bytes)), err
}

// measureOwn is measure for a backup of this node, in case it is on the disk of the log.
func (r backupRoom) measureOwn(ctx context.Context, state *fsm.State) (size, leave uint64, err error) {
	own := r.own.Usage()
	if own == (storage.Usage{}) {
		return 0, 0, nil
	}
	return r.measure(state, r.nodesOn(ctx, own.Disk, own))
}

// CheckDownload refuses a backup that its caller would save on the disk of a member, if that leaves too little for
// the member's writes. See diskid.Of for the disk.
func (n *Node) CheckDownload(ctx context.Context, state *fsm.State, disk string) error {
	nodes := n.backupRoom.nodesOn(ctx, disk, n.backupRoom.own.Usage())
	if len(nodes) == 0 {
		return nil
	}
	size, leave, err := n.backupRoom.measure(state, nodes)
	if err != nil {
		return err
	}
	if size <= storage.SmallFile || nodes[0].Free >= size+leave {
		return nil
	}
	noRoom := &storage.NoRoomError{Size: size, Free: nodes[0].Free, Leave: leave}
	return &Error{Reason: StorageLow, Err: fmt.Errorf("the backup would be on the disk of a node's data: %w. Save it on another disk", noRoom)}
}

// askUsage returns what the other members have on their disks. It is zero for one that doesn't say.
func askUsage(ctx context.Context, members *roster.Membership, peers *roster.Peers, timeout time.Duration) []storage.Usage {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	others := slices.DeleteFunc(slices.Clone(members.Servers()), func(s raftfix.Server) bool { return s.ID == members.Self })
	return roster.AskAll(others, func(s raftfix.Server) (usage storage.Usage) {
		reply, err := peers.Call(ctx, s, roster.MethodUsage, nil)
		if err != nil || json.Unmarshal(reply, &usage) != nil {
			return storage.Usage{}
		}
		return usage
	})
}

// serve answers askUsage.
func (r backupRoom) serve() ([]byte, error) { return json.Marshal(r.own.Usage()) }
