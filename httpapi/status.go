package httpapi

import (
	"context"
	"io"
	"net/http"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// readyTimeout is how long a node may take to find out whether it is ready.
const readyTimeout = 2 * time.Second

func limitsOf(state *fsm.State) wire.Limits {
	return wire.Limits{
		MaxKeyBytes: fsm.MaxKeyBytes, MaxValueBytes: state.Settings().MaxValue,
		MaxTxnOps: fsm.MaxTxnOps, MaxTxnBytes: fsm.MaxTxnBytes,
		MaxPastBytes:   fsm.MaxEarlierBytes,
		MaxReasonBytes: fsm.MaxReasonBytes, MaxHolderBytes: fsm.MaxHolderBytes,
		MinTTLMs: fsm.MinTTLMs, MaxTTLMs: fsm.MaxTTLMs, MaxWaitMs: fsm.MaxWaitMs, MaxPage: wire.MaxPage,
		MaxWatchers: maxWatchers,
	}
}

// getStatus returns what this node knows without asking the others. Clients need the revision before
// their first write, so everybody gets that.
func (h *Handler) getStatus(w http.ResponseWriter, c *call) error {
	s := h.node.Status()
	state, _ := h.node.Stale()
	c.needs = []fsm.Need{{Right: fsm.RightMetrics}}
	refusal := h.access.check(c, fsm.AccessOf(state))
	if refusal != nil || h.access.hasJustStarted() && c.who.Credential != fsm.SocketCredential {
		sendOK(w, &wire.ShortStatus{Name: s.Name, Revision: state.Revision(), ClockMs: state.ClockMs(), Limits: limitsOf(state)})
		return nil
	}
	counts, settings := state.Counts(), state.Settings()
	floor, _ := state.Floor()
	sendOK(w, &wire.Status{
		Name: s.Name, ServerID: s.ServerID, ClusterID: s.ClusterID, Role: s.Role, Build: s.Build,
		Term: s.Term, AppliedIndex: s.AppliedIndex, CommitIndex: s.CommitIndex,
		LastContactMs: s.LastContact.Milliseconds(), LeaderName: s.Leader.Name, LeaderAddress: s.Leader.HTTPAddress,
		Revision: state.Revision(), Token: state.Token(), Floor: floor, Epoch: state.Epoch(),
		Horizon: state.Horizon(), RequestWindow: h.node.RequestWindow().Milliseconds(), ClockMs: state.ClockMs(),
		Counts: wire.Counts{
			Keys: counts.Keys, Tombstones: counts.Tombstones, Fences: counts.Fences, Locks: counts.Locks,
			Waiters: counts.Waiters, Requests: counts.Requests, Events: counts.Events,
			Bytes: counts.Bytes, RequestBytes: counts.RequestBytes,
		},
		Settings:  wire.Settings(settings),
		Limits:    limitsOf(state),
		FreeSpace: s.FreeSpace, StorageLow: s.StorageLow,
		AccessControl: state.AccessControl(), Insecure: h.insecure,
		Backup: backupOf(h.node.BackupStatus()),
	})
	return nil
}

func backupOf(s *cluster.BackupStatus) *wire.Backup {
	if s == nil {
		return nil
	}
	b := &wire.Backup{IntervalMs: s.Interval.Milliseconds(), Revision: s.Revision, Bytes: s.Bytes, Failures: s.Failures, Failed: s.Failed}
	if !s.Last.IsZero() {
		b.LastAt = wire.FormatTime(s.Last.UnixMilli())
	}
	return b
}

// getHealth shows that the process answers. It can do so with a hung disk or without a quorum.
func getHealth(w http.ResponseWriter, _ *call) error {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	io.WriteString(w, "ok\n")
	return nil
}

// getReady shows whether the node can commit writes and serve linearizable reads now.
func (h *Handler) getReady(w http.ResponseWriter, c *call) error {
	ctx, cancel := context.WithTimeout(c.Context(), readyTimeout)
	defer cancel()
	if err := h.node.Ready(ctx); err != nil || h.access.hasJustStarted() {
		return refuse(wire.CodeNotReady)
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	io.WriteString(w, "ready\n")
	return nil
}
