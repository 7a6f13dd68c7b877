package fsm_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/fsm"
)

// withTTL returns the acquire of a put with a TTL.
func withTTL(key, value string) *fsm.Acquire {
	return &fsm.Acquire{
		Resource: key, Holder: "ttl", LeaseID: "ttl", TTLMs: 10_000, Replace: true,
		Put: &fsm.Put{Key: key, Value: []byte(value)},
	}
}

// If this fails, the history of a lease's key uses up its quota. Nobody can then refresh the value, or
// get the lock.
func TestLeaseKeyAtQuota(t *testing.T) {
	const quota = 3000
	value := strings.Repeat("v", 1000)
	for name, write := range map[string]func(w *world, holder string){
		"value with a TTL": func(w *world, _ string) { w.next(withTTL("web/addr", value)) },
		"next in the queue": func(w *world, holder string) {
			op := register(holder, 60_000)
			op.Put.Value = []byte(value)
			if w.next(op).Code == fsm.Waiting {
				w.pass(10_000)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newLevel2(t, "c")
			w.next(&fsm.SetPolicy{Prefix: "web/", MaxBytes: quota})
			for i := range 10 {
				before := w.s.Token()
				if write(w, fmt.Sprint(i)); w.s.Token() == before {
					t.Fatalf("write %d is refused", i)
				}
				w.has("web/addr", value)
				got, counted := slices.Collect(w.s.Policies())[0].Usage, slices.Collect(reread(t, w.s).Policies())[0].Usage
				if got != counted || got.Bytes > quota {
					t.Fatalf("after write %d, the usage is %+v, and %+v in a snapshot", i, got, counted)
				}
			}
			w.pass(10_000)
			w.is(w.next(withTTL("web/addr", strings.Repeat("v", quota))), fsm.OutcomeRefused, fsm.LimitExceeded)
		})
	}
}

// If this fails, the name of a holder doesn't count, and lease keys grow beyond a quota.
func TestLeaseKeyCountsInFull(t *testing.T) {
	w := newLevel2(t, "c")
	w.next(&fsm.SetPolicy{Prefix: "web/", MaxBytes: 1000})
	for size := 0; size < 2000; size += 100 {
		op := withTTL("web/addr", strings.Repeat("v", size))
		op.Holder = strings.Repeat("h", fsm.MaxHolderBytes)
		w.next(op)
	}
	if p := slices.Collect(w.s.Policies())[0]; p.Usage.Bytes > p.MaxBytes {
		t.Errorf("grown beyond its quota: %+v", p)
	}
}

// If this fails, a waiter whose value no longer fits its quota is told that somebody holds the lock.
func TestRefusesValueCountsRequest(t *testing.T) {
	w := newLevel2(t, "c")
	w.next(&fsm.SetPolicy{Prefix: "web/", MaxBytes: 1000})
	op := withTTL("web/addr", "")
	for w.s.RefusesValue(fsm.Request{}, op) == nil {
		op.Put.Value = append(op.Put.Value, 'v')
	}
	op.Put.Value = op.Put.Value[1:] // the largest that fits
	for _, r := range []fsm.Request{{Author: "web"}, {Reason: "start"}} {
		if why := w.s.RefusesValue(r, op); why == nil || why.Limit != fsm.LimitQuotaBytes {
			t.Errorf("with %+v, the refusal is %+v", r, why)
		}
	}
}
