package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/roster"
	"github.com/fencekv/fencekv/fsm"
)

// ErrFilesLost is the cause of NotReady while no majority of the voters has its data directory.
var ErrFilesLost = errors.New("files of the data directories are gone or replaced, so the cluster refuses changes. " +
	"Back up now with fencekv backup, and restart no node before that")

// checkDurable refuses op if it would be acknowledged, and then be lost at the next start.
func (g *diskGuard) checkDurable(op fsm.Op) error {
	if !g.lastVerdict().volatile || runsWithoutFiles(op.Kind()) {
		return nil
	}
	return &Error{Reason: NotReady, RetryAfter: time.Second, Err: ErrFilesLost}
}

// runsWithoutFiles reports whether a cluster that has lost its files still commits a kind of operation.
func runsWithoutFiles(kind fsm.Kind) bool {
	switch kind {
	case fsm.KindRenew, fsm.KindRenewals, fsm.KindRelease, fsm.KindWithdraw, fsm.KindSetPresence, fsm.KindSeal:
		return true // running jobs can finish. A restore would end their leases and requests anyway
	case fsm.KindLogIn, fsm.KindKeepKeys, fsm.KindSignIn, fsm.KindSignOut:
		return true // an operator may have to log in for the backup
	case fsm.KindSetMember, fsm.KindRemoveMember:
		return true // the voters that have their files can become a majority again
	case fsm.KindTick, fsm.KindAudit, fsm.KindExpire, fsm.KindNoteUses, fsm.KindUnstage:
		return true // the node's own upkeep
	}
	return false
}

// hasLostFiles reports whether this node's files were deleted or replaced. It keeps running, because its memory may be
// the last copy.
func (d *ownDisk) hasLostFiles() bool {
	s := d.latest.Load()
	return s != nil && s.lost
}

// checkUpload refuses a backup that this node would have to keep in its directory.
func (d *ownDisk) checkUpload() error {
	if !d.hasLostFiles() {
		return nil
	}
	return &Error{Reason: Conflict, Err: fmt.Errorf(
		"%s has lost its files. Send the backup to another node, or to a new cluster if most voters have lost theirs", d.name)}
}

// voterSpaces is what the voters have told the leader. A silent one is nil.
type voterSpaces map[raftfix.ServerID]*space

// count returns the names of the voters that have lost their files, and how many are known to have them.
func (v voterSpaces) count() (lost []string, intact int) {
	for _, s := range v {
		switch {
		case s == nil:
		case s.lost:
			lost = append(lost, s.name)
		default:
			intact++
		}
	}
	slices.Sort(lost)
	return lost, intact
}

// lackFiles reports whether a commit would depend on a voter that has lost its files.
func (v voterSpaces) lackFiles() bool {
	lost, intact := v.count()
	return len(lost) > 0 && intact <= len(v)/2
}

func (v voterSpaces) hasLost(id raftfix.ServerID) bool { return v[id] != nil && v[id].lost }

// checkRemoval refuses to remove a voter without which the cluster would begin to refuse changes. It asks the voters
// again, because a node that is to be removed has often just handed over to this one.
func (g *diskGuard) checkRemoval(removed raftfix.Server) error {
	remaining := slices.DeleteFunc(g.otherVoters(), func(s raftfix.Server) bool { return s.ID == removed.ID })
	voters := voterSpaces{g.members.Self: g.own.latest.Load()}
	for i, s := range roster.AskAll(remaining, g.spaceOf) {
		voters[remaining[i].ID] = s
	}
	delete(voters, removed.ID)
	if !voters.lackFiles() || !raftfix.Lists(g.members.Voters(), removed.ID) {
		return nil
	}
	voters[removed.ID] = g.own.latest.Load()
	if removed.ID != g.members.Self {
		voters[removed.ID] = g.spaceOf(removed)
	}
	if voters.lackFiles() { // it refuses them already
		return nil
	}
	lost, _ := voters.count()
	return &Error{Reason: Conflict, Err: fmt.Errorf(
		"%s has lost its files, so without %s the cluster would refuse changes. Remove %[1]s first", lost[0], NameOf(removed.ID))}
}

// checkSuccessor refuses a transfer to a voter that has lost its files. It would refuse changes until it has handed over again.
func (g *diskGuard) checkSuccessor(id raftfix.ServerID) error {
	if v := g.lastVerdict(); v.voters.hasLost(id) && !v.volatile {
		return &Error{Reason: Conflict, Err: fmt.Errorf("%s has lost its files, so it should not lead", NameOf(id))}
	}
	return nil
}

// preferIntact leaves out the voters that have lost their files, if one of the others responds.
func (g *diskGuard) preferIntact(voters []raftfix.Server) []raftfix.Server {
	known := g.lastVerdict().voters
	intact := slices.DeleteFunc(slices.Clone(voters), func(s raftfix.Server) bool { return known.hasLost(s.ID) })
	if slices.ContainsFunc(intact, func(s raftfix.Server) bool { return known[s.ID] != nil }) {
		return intact
	}
	return voters
}

// watchFiles returns a check that names a file which the next start would miss. Only one goroutine may call it, and
// only once the node has a cluster. From then on the identity doesn't change.
func watchFiles(cfg Config) func() error {
	if cfg.Dir == "" {
		return cfg.Stores.CheckFiles
	}
	path := filepath.Join(cfg.Dir, identityFile)
	var identity []byte // nil until it was read once. A node whose identity was given to it may have no file
	return func() error {
		if err := cfg.Stores.CheckFiles(); err != nil {
			return err
		}
		found, err := os.ReadFile(path)
		switch {
		case identity == nil && err == nil:
			identity = found
		case identity == nil:
		case errors.Is(err, fs.ErrNotExist):
			return fmt.Errorf("%s is gone", path)
		case err == nil && !bytes.Equal(found, identity):
			return fmt.Errorf("%s was replaced", path)
		}
		return nil
	}
}
