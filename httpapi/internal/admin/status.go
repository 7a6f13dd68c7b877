package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/access"
	"github.com/fencekv/fencekv/httpapi/internal/admit"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/expiry"
	"github.com/fencekv/fencekv/httpapi/internal/metrics"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/internal/store"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/trouble"
)

// Health serves the routes that say how the node and the other members are doing.
type Health struct {
	Node interface {
		memberList
		Ready(ctx context.Context) error
		Stale() (*fsm.State, time.Duration)
		Age() time.Duration
		Access() *fsm.Access
		RequestWindow() time.Duration
		BackupStatus() *cluster.BackupStatus
	}
	Name         string                      // of the node
	Insecure     bool                        // Config.Insecure
	Certificates map[string]func() time.Time // Config.CertificateEnds
	AuditReads   []string                    // Config.AuditReads
	Access       *access.Checker
	Forwarder    *store.Forwarder
	Metrics      *metrics.Set
	Log          hclog.Logger

	AuditLog        bool                         // there is a Config.AuditLog
	SettingProblems func() []wire.SettingProblem // Config.SettingProblems; may be nil
}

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

// GetStatus returns what this node knows without asking the others. Clients need the revision before
// their first write, so everybody gets that.
func (h *Health) GetStatus(w http.ResponseWriter, c *call.Call) error {
	if err := h.Access.CheckServing(); err != nil && !c.WantsAnyStatus() {
		return err // a client would stay with the store that has given it a revision
	}
	state, _ := h.Node.Stale()
	if !h.Access.MayDiagnose(c, fsm.AccessOf(state)) {
		floor, _ := state.Floor()
		short := &wire.ShortStatus{
			Name: h.Name, Revision: state.Revision(), Floor: floor, ClockMs: state.ClockMs(), Limits: limitsOf(state), Level: state.Level(),
		}
		if h.Access.MayCopyStore(c, fsm.AccessOf(state)) { // so that restore can warn of plain text
			short.Encrypted = new(h.Node.Status().EncryptedTo != "")
		}
		call.SendOK(w, short)
		return nil
	}
	call.SendOK(w, h.fullStatus(state))
	return nil
}

func (h *Health) fullStatus(state *fsm.State) *wire.Status {
	s := h.Node.Status()
	counts, settings := state.Counts(), state.Settings()
	floor, _ := state.Floor()
	ends := make(map[string]int64)
	for port, end := range h.Certificates {
		ends[port] = end().UnixMilli()
	}
	status := &wire.Status{
		Name: s.Name, ServerID: s.ServerID, ClusterID: s.ClusterID, Role: s.Role, Build: s.Build,
		Term: s.Term, AppliedIndex: s.AppliedIndex, CommitIndex: s.CommitIndex,
		LastContactMs: s.LastContact.Milliseconds(), LeaderName: s.Leader.Name, LeaderAddress: s.Leader.HTTPAddress,
		Revision: state.Revision(), Token: state.Token(), Floor: floor, Epoch: state.Epoch(),
		Horizon: state.Horizon(), RequestWindow: h.Node.RequestWindow().Milliseconds(), ClockMs: state.ClockMs(),
		Counts: wire.Counts{
			Keys: counts.Keys, Tombstones: counts.Tombstones, Fences: counts.Fences, Locks: counts.Locks,
			Waiters: counts.Waiters, Requests: counts.Requests, Events: counts.Events,
			Bytes: counts.Bytes, RequestBytes: counts.RequestBytes,
		},
		Sizes: new(wire.Sizes(state.Sizes())),
		Settings: wire.Settings{
			RequestRetentionMs: settings.RequestRetentionMs, MaxRequests: settings.MaxRequests,
			History: settings.History, MaxValue: settings.MaxValue, MaxSize: settings.MaxSize,
		},
		Level: state.Level(), KnownLevel: fsm.KnownLevel(),
		Limits:    limitsOf(state),
		FreeSpace: s.FreeSpace, StorageLow: s.StorageLow, StorageMark: s.StorageMark, EncryptedTo: s.EncryptedTo,
		AccessControl: state.AccessControl(), Insecure: h.Insecure,
		Backup: backupOf(h.Node.BackupStatus()), Members: describeCluster(h.Node, h.Name).Members, CertificateEndsMs: ends,
		LogWrites: wire.LogWrites{
			Count: s.RecentWrites.Count, TypicalUs: s.RecentWrites.Typical.Microseconds(), SlowestUs: s.RecentWrites.Slowest.Microseconds(),
		},
		WallClock: wire.WallClock{
			NowMs: time.Now().UnixMilli(), Steps: s.ClockSteps.Count,
			LastStepMs: s.ClockSteps.Last.Milliseconds(), LastStepAgoMs: s.ClockSteps.Ago.Milliseconds(),
		},
	}
	if node, ok := h.Node.(Troubled); ok {
		for _, c := range node.Troubles().Current() {
			message := strings.TrimSuffix(c.Message+": "+c.Detail, ": ")
			status.Troubles = append(status.Troubles, wire.Trouble{Kind: c.Name, Message: message, Advice: c.Advice, AgeMs: c.Age.Milliseconds()})
		}
	}
	if limit := state.RecordLimit(); limit > settings.MaxRequests {
		status.RequestLimit = limit
	}
	status.FoundsAlone = s.FoundsAlone && len(status.Members) > 1
	status.Encrypted = new(s.EncryptedTo != "")
	status.AuditLog, status.AuditReads = new(h.AuditLog), h.AuditReads
	if h.SettingProblems != nil {
		status.SettingProblems = h.SettingProblems()
	}
	addExpiring(status, state)
	return status
}

// Troubled is a Node that keeps track of its lasting conditions.
type Troubled interface{ Troubles() *trouble.Set }

var _ Troubled = (*cluster.Node)(nil)

func backupOf(s *cluster.BackupStatus) *wire.Backup {
	if s == nil {
		return nil
	}
	b := &wire.Backup{IntervalMs: s.Interval.Milliseconds(), Revision: s.Revision, Bytes: s.Bytes, Failures: s.Failures, Failed: s.Failed, Encrypted: s.Encrypted}
	if !s.Last.IsZero() {
		b.LastAt = wire.FormatTime(s.Last.UnixMilli())
	}
	return b
}

// GetHealth shows that the process answers. It can do so with a hung disk or without a quorum.
func (*Health) GetHealth(w http.ResponseWriter, _ *call.Call) error {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	io.WriteString(w, "ok\n")
	return nil
}

// maxExpiring limits the credentials that a status lists.
const maxExpiring = 20

func addExpiring(status *wire.Status, state *fsm.State) {
	due := expiry.Due(fsm.AccessOf(state), time.Now())
	if state.AccessControl() { // an empty list tells the doctor that this build has looked
		status.Expiring, status.ExpiringCount = append([]wire.Expiry{}, due[:min(len(due), maxExpiring)]...), len(due)
	}
}

// GetMetrics answers a scrape of Prometheus.
func (h *Health) GetMetrics(w http.ResponseWriter, c *call.Call) error {
	h.Metrics.Scrape.ServeHTTP(w, c.Request)
	return nil
}

// GetReady shows whether the node can commit writes and serve linearizable reads now. The status code
// is the same for all callers, so a probe does not fail because its credential has ended.
func (h *Health) GetReady(w http.ResponseWriter, c *call.Call) error {
	verbose, err := c.QueryFlag("verbose")
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.Context(), call.ReadyTimeout)
	defer cancel()
	failure, starting := h.Node.Ready(ctx), h.Access.HasJustStarted()
	ready := failure == nil && !starting
	verbose = verbose && h.Access.MayDiagnose(c, h.Node.Access())
	if !ready && !verbose {
		if errors.Is(failure, cluster.ErrStray) {
			return failure
		}
		return problem.New(wire.CodeNotReady)
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	verdict := "ready\n"
	if !ready {
		verdict = "not ready\n"
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	if verbose {
		status := h.Node.Status()
		writeReadyChecks(w, &status, starting, failure)
		if age := h.Node.Age(); age >= store.MaxLag && !starting {
			fmt.Fprintf(w, "fail  current: last up to date %s ago\n", age.Round(time.Second))
		}
		writeReadyWarnings(w, &status, h.Certificates)
	}
	io.WriteString(w, verdict)
	return nil
}

// writeReadyChecks writes a line for each condition of being ready. failure is what Node.Ready said.
func writeReadyChecks(w io.Writer, s *cluster.Status, starting bool, failure error) {
	if starting {
		fmt.Fprintln(w, "fail  started: has not caught up with a leader since its start")
	} else {
		fmt.Fprintln(w, "pass  started")
	}
	if s.Leader.Name == "" && failure != nil {
		fmt.Fprintf(w, "fail  leader: none is known, and this node's role is %s\n", s.Role)
	} else {
		fmt.Fprintf(w, "pass  leader: %s\n", s.Leader.Name)
	}
	if failure != nil {
		fmt.Fprintf(w, "fail  commits: %v; applied %d of %d entries\n", failure, s.AppliedIndex, s.CommitIndex)
	} else {
		fmt.Fprintln(w, "pass  commits")
	}
}

// writeReadyWarnings writes a line for each thing that can hurt clients although the node is ready.
func writeReadyWarnings(w io.Writer, s *cluster.Status, certificates map[string]func() time.Time) {
	result := map[bool]string{false: "pass", true: "warn"}
	switch {
	case s.StorageLow && s.FreeSpace >= s.StorageMark+s.StorageMark/4: // so the mark is not the reason
		fmt.Fprintln(w, "warn  disk-space: no space for the log")
	case s.FreeSpace > 0 || s.StorageLow:
		fmt.Fprintf(w, "%s  disk-space: %d MiB free\n", result[s.StorageLow], s.FreeSpace>>20)
	}
	for _, port := range slices.Sorted(maps.Keys(certificates)) {
		days := math.Floor(time.Until(certificates[port]()).Hours() / 24)
		fmt.Fprintf(w, "%s  certificate-%s: %.0f days left\n", result[days < 30], port, days)
	}
}
