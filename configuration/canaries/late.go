package canaries

import (
	"hash/maphash"
	"slices"
	"sync"
	"time"

	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/fsm"
)

const (
	// lateWithin is how long after a restore consumers may still come with the values from before it.
	lateWithin = 24 * time.Hour
	// lateReportWithin is how long such a consumer needs for its report. Clients pause up to 18 s after a refusal.
	lateReportWithin = 20 * time.Second
	// maxArrivals limits the memory of a node. Further callers don't wait.
	maxArrivals = 1 << 16
)

// Caller is a consumer that asks what it may use.
type Caller struct {
	Key  string // of its report
	Life Life

	Now      time.Time
	Arrivals *Arrivals // of the node that it asks
}

// Arrivals remembers when callers without a report have first asked a node after a restore. Its zero value is empty.
type Arrivals struct {
	mu      sync.Mutex // guards the fields below
	restore uint64
	first   map[uint64]time.Time
}

var arrivalSeed = maphash.MakeSeed()

// waitsUntil begins the wait of a caller unless it has begun, and returns its end.
func (a *Arrivals) waitsUntil(restore uint64, key string, now time.Time) time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	if restore > a.restore {
		a.restore, a.first = restore, map[uint64]time.Time{}
	}
	id := maphash.String(arrivalSeed, key)
	if _, isKnown := a.first[id]; !isKnown && len(a.first) < maxArrivals {
		a.first[id] = now
	}
	return a.first[id].Add(lateReportWithin)
}

// findUntestedRestore returns the revision of a recent one since which no running consumer has passed a check, or 0.
func (v Service) findUntestedRestore(s *fsm.State, running []rollouts.Report, now time.Time) uint64 {
	_, restore := s.Floor()
	if restore == nil || now.Sub(time.UnixMilli(restore.WallMs)).Abs() > lateWithin {
		return 0
	}
	hasPassed := func(r rollouts.Report) bool { return !r.OnlyForks && r.Running >= restore.Revision }
	if slices.ContainsFunc(running, hasPassed) || isRestoreAccepted(s, v.Layers(), restore.Revision) {
		return 0
	}
	return restore.Revision
}

// lateUntil returns until when a caller without a report waits for that, or zero. One that may be starting waits only
// if others of its cohort, which may be nil, have run through the restore.
func (d *Decision) lateUntil(c *cohort, caller Caller) time.Time {
	isLate := caller.Life == Runs || caller.Life == MayRun && c != nil && c.isUnproven
	if d.untestedRestore == 0 || !isLate {
		return time.Time{}
	}
	return caller.Arrivals.waitsUntil(d.untestedRestore, caller.Key, caller.Now)
}
