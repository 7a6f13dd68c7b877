package records

import (
	"errors"
	"fmt"

	"github.com/fencekv/fencekv/cluster/internal/raftfix"
)

// ErrCopied means that another process runs as this node.
var ErrCopied = errors.New("another process runs as this node")

// Ban says that this node must not run. It is kept in the stable store, so it outlasts a restart. As an
// error, it names the reason and the remedy.
type Ban struct {
	Cause     Cause  `json:"-"`
	ClusterID string // in which the ban holds
	Index     uint64 `json:",omitempty"` // of the first entry that differed, if forked
	Address   string `json:",omitempty"` // of the other process, if replaced
}

// Cause is the reason for a ban, and its key in the stable store.
type Cause string

// The causes of bans.
const (
	// A recovery is not complete. This ban holds in every cluster, and is stored as the number 1.
	Recovering Cause = "fencekv/recovering"
	// The node's history differs from the cluster's. Its snapshot may have lost writes, even after Raft has
	// replaced its log.
	Forked Cause = "fencekv/fork"
	// Another process has replaced this one, which does not know what the other has acknowledged.
	Replaced Cause = "fencekv/replaced"
)

func (b Ban) Error() string {
	switch b.Cause {
	case Recovering:
		return "a recovery of this data directory did not come to its end: run fencekv recover again"
	case Forked:
		return fmt.Sprintf("this node's log contradicts the leader's at entry %d, as after a start of some nodes from old files; "+
			"move the data directory away and rejoin, or use `fencekv recover` if most voters say this", b.Index)
	}
	return fmt.Sprintf("%v, at %s: only one copy of a data directory may run, so move this one away. "+
		"A further node needs another name and an empty directory", ErrCopied, b.Address)
}

// Is makes the ban of a replaced process match ErrCopied.
func (b Ban) Is(target error) bool { return b.Cause == Replaced && target == ErrCopied }

// Impose saves the ban, and returns the error with which the node must stop.
func (b Ban) Impose(stable raftfix.StableStore) error {
	return errors.Join(b, Save(stable, string(b.Cause), b))
}

// WhileBanned runs a recovery. The node can't start until one has succeeded.
func WhileBanned(stable raftfix.StableStore, recovery func() error) error {
	if err := stable.SetUint64([]byte(Recovering), 1); err != nil {
		return err
	}
	if err := recovery(); err != nil {
		return err
	}
	return stable.SetUint64([]byte(Recovering), 0)
}

// CheckBans returns the ban that keeps this node from running in a cluster, or nil.
func CheckBans(stable raftfix.StableStore, clusterID string) error {
	if set, _ := stable.GetUint64([]byte(Recovering)); set != 0 {
		return Ban{Cause: Recovering}
	}
	for _, why := range []Cause{Forked, Replaced} {
		var found Ban
		if err := Load(stable, string(why), &found); err != nil {
			return err
		}
		if found != (Ban{}) && found.ClusterID == clusterID {
			found.Cause = why
			return found
		}
	}
	return nil
}
