package raftfix

import (
	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/internal/trouble"
)

// reportTrouble gives Raft a logger that leaves out repeats, because Raft logs each retry. Register the result
// with Raft: it reports the members that a leader can't reach.
func (g *Raft) reportTrouble(settings *raft.Config) *raft.Observer {
	lines, troubles := trouble.NewLogger(settings.Logger, g.cfg.Life.Done), g.cfg.Troubles
	settings.Logger = lines
	return raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		switch seen := o.Data.(type) {
		case raft.FailedHeartbeatObservation:
			if o.Raft.State() == raft.Leader { // the heartbeat may have outlasted the leadership
				troubles.Report(g.log, trouble.Member, string(seen.PeerID), "member", NameOf(seen.PeerID))
			}
		case raft.ResumedHeartbeatObservation:
			troubles.End(trouble.Member, string(seen.PeerID))
		case raft.PeerObservation:
			troubles.End(trouble.Member, string(seen.Peer.ID))
			troubles.End(trouble.CatchUp, string(seen.Peer.ID))
		case raft.LeaderObservation:
			troubles.EndAll(trouble.Member)
			troubles.EndAll(trouble.CatchUp)
			if seen.LeaderID != "" {
				lines.EndAll()
			}
		}
		return false
	})
}
