//go:build unix

package freeze

import (
	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/storage"
	"github.com/fencekv/fencekv/fsm"
)

// storedLog is the log of the story's node while that is stopped. Entries that are added to it look as if
// the node had crashed just after it stored them. That is the way to entries of another time.
type storedLog struct {
	*story
	store raft.LogStore

	last     raft.Log
	commands [][]byte
	stamp    fsm.Stamp          // of the last command, and for the next
	servers  raft.Configuration // the newest
}

func (s *story) withLog(use func(*storedLog)) {
	stores, err := storage.Open(storage.Config{Dir: s.n.Data()})
	check(s.t, err)
	l := &storedLog{story: s, store: stores.Log}
	last, err := l.store.LastIndex()
	check(s.t, err)
	for index := uint64(1); index <= last; index++ {
		l.last = raft.Log{}
		check(s.t, l.store.GetLog(index, &l.last))
		switch l.last.Type {
		case raft.LogCommand:
			c, err := fsm.Decode(l.last.Data)
			check(s.t, err)
			l.commands, l.stamp = append(l.commands, l.last.Data), c.Stamp
		case raft.LogConfiguration:
			l.servers = raft.DecodeConfiguration(l.last.Data)
		}
	}
	use(l)
	check(s.t, stores.Close())
}

func (l *storedLog) addCommand(c *fsm.Command) {
	c.Stamp = l.stamp
	c.Stamp.Term = l.last.Term
	check(l.t, fsm.Validate(c))
	l.add(raft.LogCommand, fsm.Encode(c))
}

func (l *storedLog) add(kind raft.LogType, data []byte) {
	entry := raft.Log{Index: l.last.Index + 1, Term: l.last.Term, Type: kind, Data: data, AppendedAt: l.last.AppendedAt}
	check(l.t, l.store.StoreLog(&entry))
	l.last = entry
}
