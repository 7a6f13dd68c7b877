package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/fencekv/fencekv/fsm"
)

// ErrFilesLost is the cause of NotReady while no majority of the voters has its data directory.
var ErrFilesLost = errors.New("files of the data directories are gone or replaced, so the cluster refuses changes. " +
	"Back up now with fencekv backup, and restart no node before that")

// checkDurable refuses op if it would be acknowledged, and then be lost at the next start.
func (g *diskGuard) checkDurable(op fsm.Op) error {
	if !g.volatile.Load() || runsWithoutFiles(op.Kind()) {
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

// explainNotReady adds the likely cause to the leader's refusal, because only its reason is forwarded.
func (g *diskGuard) explainNotReady(err error) {
	refusal, ok := errors.AsType[*Error](err)
	if !ok || refusal.Reason != NotReady {
		return
	}
	if own := g.own.Load(); own != nil && own.lost {
		refusal.Err = ErrFilesLost
	}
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
