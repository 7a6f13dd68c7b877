package storage

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/fencekv/fencekv/internal/sys/durable"
)

// LostVoteAdvice tells the operator what to do with a data directory whose stable.db is older than the rest.
const LostVoteAdvice = "the node could vote twice in a term. If most voters still have their data, move the data directory away " +
	"and rejoin. Otherwise, as with a single node, use `fencekv recover`, or restore a backup into a new cluster"

// lostVoteFile exists if stable.db was overwritten or replaced while the node ran. It has the pairs of the real one as
// JSON, because an old list of segments doesn't name the whole log. It has none if the log was lost too.
//
// Only a recovery uses the pairs. The node may have voted again when it could no longer write this file.
const lostVoteFile = "stable.lost"

// lostVote keeps the lostVoteFile of open stores up to date. A nil lostVote does nothing.
type lostVote struct {
	path     string
	lastVote string // path of the lastVoteFile
	own      *ownFiles
	stable   *checkedStable

	mu      sync.Mutex
	written []byte // nil unless this run has made the file; guarded by mu
	durable bool   // a power cut leaves the file in place; guarded by mu
}

// guard returns an error unless each later start either knows the vote in term, or is refused. Call it after update.
// Raft then doesn't grant the vote, and the node keeps its memory.
func (v *lostVote) guard(term uint64) error {
	if v == nil || v.own.logDir.checkPlace() != nil { // no start finds this node's log, and nothing may be written there
		return nil
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	switch place := v.own.stable.checkPlace(); {
	case place != nil && !errors.Is(place, errReplaced): // somebody may yet put an old copy there
		if err := writeLastVote(v.lastVote, term, true); err != nil {
			return fmt.Errorf("%w, and the vote can't be noted beside it: %w", place, err)
		}
	case place != nil || v.own.stable.checkOverwritten() != nil:
		if !v.durable {
			return fmt.Errorf("%s was overwritten or replaced, and %s can't be written", v.own.stable.path, v.path)
		}
	default:
		_ = writeLastVote(v.lastVote, term, false) // stable.db has the vote
	}
	return nil
}

// update makes or removes the file. A failure must not stop the node, so the next call tries again.
func (v *lostVote) update() {
	if v == nil {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	// Without stable.db no node starts, and a new file would hinder whoever is deleting the directory. With another
	// directory of the log, it is all somebody else's.
	if _, err := os.Stat(v.own.stable.path); err != nil || v.own.logDir.checkPlace() != nil {
		return
	}
	switch place := v.own.stable.checkPlace(); {
	case errors.Is(place, errReplaced) || v.own.stable.checkOverwritten() != nil:
		v.write()
	case place == nil && v.written != nil && removeSynced(v.path) == nil: // the real one is back
		v.written, v.durable = nil, false
	}
}

func (v *lostVote) write() {
	var pairs map[string][]byte
	if len(v.own.verdict.Load().lost) == 0 {
		pairs = v.stable.copyPairs()
	}
	content, _ := json.Marshal(pairs) // strings and bytes can't fail
	if _, err := os.Stat(v.path); err == nil && v.durable && bytes.Equal(content, v.written) {
		return
	}
	v.durable = false
	// An empty file comes first, because a full disk usually takes that.
	file, err := os.OpenFile(v.path, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return
	}
	v.written = []byte{}
	if errors.Join(file.Close(), durable.SyncDir(filepath.Dir(v.path))) != nil {
		return
	}
	v.durable = true
	if durable.WriteFile(v.path, 0o600, func(file *os.File) error { _, err := file.Write(content); return err }) == nil {
		v.written = content
	}
}

// readLostVote refuses a directory that has the file. For a recovery, it returns the pairs instead.
func readLostVote(cfg Config) (pairs map[string][]byte, err error) {
	path := cfg.raftPath(lostVoteFile)
	content, err := os.ReadFile(path)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, err
	case !cfg.Recovering:
		return nil, fmt.Errorf("%s was overwritten or replaced while the node ran, so %s", cfg.raftPath("stable.db"), LostVoteAdvice)
	case len(content) == 0:
		return nil, nil
	}
	if err := json.Unmarshal(content, &pairs); err != nil {
		return nil, fmt.Errorf("%s is %w: %w", path, ErrDamaged, err)
	}
	for key, stored := range pairs {
		if _, err := cutStableSum([]byte(key), stored); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
	}
	return pairs, nil
}

func removeSynced(path string) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return durable.SyncDir(filepath.Dir(path))
}

// EndRecovery lets a node that had lost its vote start again. Call it once the stores have a new cluster.
func (s *Stores) EndRecovery() error {
	if s.own == nil {
		return nil
	}
	return errors.Join(removeSynced(s.own.lostVote.lastVote), removeSynced(s.own.lostVote.path))
}
