package cluster

import (
	"fmt"

	"github.com/hashicorp/raft"
)

// configLog stops a leader that could not store a change of the members, for example on a full disk. Raft
// would use the new configuration all the same, although no log has it.
type configLog struct {
	headStartLog
	members *membership
	fail    func(error) // ends the node
}

// StoreLogs implements raft.LogStore. A leader stores each configuration by itself.
func (l configLog) StoreLogs(entries []*raft.Log) error {
	err := l.headStartLog.StoreLogs(entries)
	if err != nil && entries[0].Type == raft.LogConfiguration && l.leads() {
		l.fail(fmt.Errorf("a change of the members could not be stored: %w; start this node again", err))
	}
	return err
}

// leads asks Raft, because membership learns only a moment later that this node follows.
func (l configLog) leads() bool {
	r := l.members.raft.Load()
	return r != nil && r.State() == raft.Leader
}
