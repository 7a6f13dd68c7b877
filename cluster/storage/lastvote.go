package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/fencekv/fencekv/internal/sys/durable"
)

// keyVoteTerm is where Raft keeps the term of its newest vote.
const keyVoteTerm = "LastVoteTerm"

// lastVoteFile repeats the value of keyVoteTerm, in the format of checkedStable. Nothing else shows that an old copy
// of stable.db lacks a vote, until the node has an entry of that term.
//
// It is written after stable.db, so no power cut leaves it ahead. It may be behind, damaged or missing, and then
// proves nothing.
const lastVoteFile = "last-vote"

// writeLastVote writes the lastVoteFile in place, so that it needs no new space.
func writeLastVote(path string, term uint64, sync bool) error {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write(appendStableSum([]byte(keyVoteTerm), binary.BigEndian.AppendUint64(nil, term)))
	if err == nil && sync {
		err = errors.Join(file.Sync(), durable.SyncDir(filepath.Dir(path)))
	}
	return errors.Join(err, file.Close())
}

// checkLastVote refuses a stable.db that lacks the node's newest vote. A recovery needs no vote.
func checkLastVote(cfg Config, stable *checkedStable) error {
	content, err := os.ReadFile(cfg.raftPath(lastVoteFile))
	if cfg.Recovering || errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	value, err := cutStableSum([]byte(keyVoteTerm), content)
	if err != nil || len(value) != 8 {
		return nil
	}
	stored, err := stable.GetUint64([]byte(keyVoteTerm))
	if err != nil && !errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return err
	}
	if voted := binary.BigEndian.Uint64(value); stored < voted {
		return fmt.Errorf("%s lacks this node's vote in term %d. That file is an old copy, so %s", stable.name, voted, LostVoteAdvice)
	}
	return nil
}
