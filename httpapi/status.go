package httpapi

import (
	"io"
	"net/http"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/admit"
)

func limitsOf(state *fsm.State) wire.Limits {
	return wire.Limits{
		MaxKeyBytes: fsm.MaxKeyBytes, MaxValueBytes: state.Settings().MaxValue,
		MaxTxnOps: fsm.MaxTxnOps, MaxTxnBytes: fsm.MaxTxnBytes,
		MaxPastBytes:   fsm.MaxEarlierBytes,
		MaxReasonBytes: fsm.MaxReasonBytes, MaxHolderBytes: fsm.MaxHolderBytes,
		MinTTLMs: fsm.MinTTLMs, MaxTTLMs: fsm.MaxTTLMs, MaxWaitMs: fsm.MaxWaitMs, MaxPage: wire.MaxPage,
		MaxWatchers: admit.MaxWatchers,
	}
}

// getStatus returns what this node knows without asking the others. Clients need the revision before
// their first write, so everybody gets that.
func (h *Handler) getStatus(w http.ResponseWriter, c *call) error {
	state, _ := h.node.Stale()
	if !h.access.mayDiagnose(c, fsm.AccessOf(state)) {
		floor, _ := state.Floor()
		sendOK(w, &wire.ShortStatus{Name: h.name, Revision: state.Revision(), Floor: floor, ClockMs: state.ClockMs(), Limits: limitsOf(state)})
		return nil
	}
	sendOK(w, h.fullStatus(state))
	return nil
}

func (h *Handler) fullStatus(state *fsm.State) *wire.Status {
	s := h.node.Status()
	counts, settings := state.Counts(), state.Settings()
	floor, _ := state.Floor()
	ends := make(map[string]int64)
	for port, end := range h.certificates {
		ends[port] = end().UnixMilli()
	}
	status := &wire.Status{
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
		Settings: wire.Settings{
			RequestRetentionMs: settings.RequestRetentionMs, MaxRequests: settings.MaxRequests,
			History: settings.History, MaxValue: settings.MaxValue, MaxSize: settings.MaxSize,
		},
		Level: state.Level(), KnownLevel: fsm.KnownLevel(),
		Limits:    limitsOf(state),
		FreeSpace: s.FreeSpace, StorageLow: s.StorageLow, StorageMark: s.StorageMark,
		AccessControl: state.AccessControl(), Insecure: h.insecure,
		Backup: backupOf(h.node.BackupStatus()), Members: h.cluster().Members, CertificateEndsMs: ends,
		LogWrites: wire.LogWrites{
			Count: s.RecentWrites.Count, TypicalUs: s.RecentWrites.Typical.Microseconds(), SlowestUs: s.RecentWrites.Slowest.Microseconds(),
		},
		WallClock: wire.WallClock{
			NowMs: time.Now().UnixMilli(), Steps: s.ClockSteps.Count,
			LastStepMs: s.ClockSteps.Last.Milliseconds(), LastStepAgoMs: s.ClockSteps.Ago.Milliseconds(),
		},
	}
	addExpiring(status, state)
	addDeprecatedToStatus(status)
	return status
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
