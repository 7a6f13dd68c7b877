package admit

import (
	"testing"
	"testing/synctest"
	"time"
)

// If this fails, reports compete with the delivery, flood a slow node, or come so late that rollouts miss them.
func TestReportsFollowTheirWave(t *testing.T) {
	const fleet = 3000
	for name, c := range map[string]struct {
		perResponse         time.Duration
		leastLate, mostLate int
	}{
		"a quick node": {10 * time.Microsecond, fleet - promptReports, fleet - promptReports},
		"a usual node": {200 * time.Microsecond, fleet - promptReports, fleet - promptReports},
		"a slow node":  {time.Millisecond, 1000, 1200},
	} {
		synctest.Test(t, func(t *testing.T) {
			g := NewGate(t.Context(), Limits{})
			g.waiting[ForChanges].Store(fleet)
			var due []time.Time
			var lastResponse time.Time
			for range fleet {
				delay := g.DelayReport()
				if delay > maxReportDelay {
					t.Fatalf("%s: a report waits for %s", name, delay)
				}
				if delay > 0 {
					due, lastResponse = append(due, time.Now().Add(delay)), time.Now()
				}
				time.Sleep(c.perResponse)
			}
			if len(due) < c.leastLate || len(due) > c.mostLate {
				t.Fatalf("%s: %d reports wait, want %d to %d", name, len(due), c.leastLate, c.mostLate)
			}
			if due[0].Before(lastResponse) {
				t.Errorf("%s: the first report comes %s before the last response", name, lastResponse.Sub(due[0]))
			}
			for i := 1; i < len(due); i++ {
				if gap := due[i].Sub(due[i-1]); gap < max(minReportGap, reportPerDelivery*c.perResponse) {
					t.Fatalf("%s: two reports are only %s apart", name, gap)
				}
			}
		})
	}
}

// If this fails, whoever writes for a small service waits for seconds, only because its node also serves large ones.
func TestSmallServiceReportsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewGate(t.Context(), Limits{})
		g.waiting[ForChanges].Store(10_000)
		for range 5 {
			for range promptReports {
				if delay := g.DelayReport(); delay != 0 {
					t.Fatalf("a report waits for %s", delay)
				}
			}
			time.Sleep(maxWave)
		}
	})
}
