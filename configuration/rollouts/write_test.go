package rollouts_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/scenario"
)

// If this fails, put says that a write has arrived while consumers lack it, waits for ever, or blames a correction.
func TestWriteProgress(t *testing.T) {
	const (
		start   = "put cfg/web/a=old cfg/api/a=old\nhealthy web1 web2 api1\n"
		urgent  = " --part-of=2"
		failing = ` {"checkFailure":"503"}`
	)
	// A canary's keys are given by values, which stand for their writes.
	type canary struct {
		name, state string
		isSecond    bool
		values      []string
	}
	for name, c := range map[string]struct {
		steps    string // the write in question has the value "it"
		canaries []canary
		state    string
		summary  string
	}{
		"without consumers":   {"put cfg/job/a=it", nil, wire.WriteUnwatched, "No consumer reports that it follows this write."},
		"not healthy yet":     {"put cfg/web/a=it; healthy web1; trying web2", nil, wire.WriteSpreading, "1 of 2 consumers has the write."},
		"other services":      {"put cfg/web/a=it; healthy web1 web2", nil, wire.WriteArrived, "All 2 consumers have the write."},
		"one has stopped":     {"put cfg/web/a=it; healthy web1; stop web2", nil, wire.WriteArrived, "The only consumer has the write."},
		"a deployment's kill": {"put cfg/web/a=it; healthy web1; trying web2; exit web2", nil, wire.WriteArrived, "The only consumer has the write."},
		"held back": {
			`x: put cfg/web/a=it; put cfg/web/b=1; healthy web1; healthy web2 {"held":[$x],"runningHeld":[$x]}`,
			nil, wire.WriteSpreading, "1 of 2 consumers has the write.",
		},
		"replaced": {
			`x: put cfg/web/a=it; put cfg/web/a=later; healthy web1 web2 {"held":[$x],"runningHeld":[$x]}`,
			nil, wire.WriteArrived, "All 2 consumers have the write.",
		},
		"a first failed check": {
			"put cfg/web/a=it; healthy web1; trying web2" + failing,
			nil, wire.WriteSpreading, "1 of 2 consumers has the write. web2 has not passed its health check yet: 503.",
		},
		"urgent, and a check fails": {
			"put cfg/web/a=it" + urgent + "; healthy web1; trying web2" + failing,
			nil, wire.WriteArrived, "All 2 consumers have the write. web2 has not passed its health check yet: 503.",
		},
		"urgent and deadly": {
			"put cfg/web/a=it" + urgent + "; trying web1 web2; exit web1 web2",
			nil, wire.WriteBlocked, "0 of 2 consumers have the write. web1 has ended before it was healthy.",
		},
		"its canary refuses": {
			"put cfg/web/a=it; refused web1",
			[]canary{{"web1", wire.ConsumerRefused, false, []string{"it"}}},
			wire.WriteRefused, "0 of 2 consumers have the write. The canary web1 fails.",
		},
		"a correction that is not tried yet": {
			"put cfg/web/a=bad; refused web1; put cfg/web/a=it",
			[]canary{{"web1", wire.ConsumerRefused, false, []string{"bad", "it"}}},
			wire.WriteSpreading, "0 of 2 consumers have the write. The canary web1 is trying the write.",
		},
		"a correction that is bad too": {
			"put cfg/web/a=bad; refused web1; put cfg/web/a=it; refused web1",
			[]canary{{"web1", wire.ConsumerRefused, false, []string{"bad", "it"}}},
			wire.WriteRefused, "0 of 2 consumers have the write. The canary web1 fails.",
		},
		"two canaries fail with other writes": {
			"put cfg/web/a=bad; refused web1; put cfg/web/a=worse; refused web2; put cfg/web/a=it",
			[]canary{{"web2", wire.ConsumerRefused, true, []string{"worse"}}},
			wire.WriteBlocked, "0 of 2 consumers have the write. No further consumer tries the write, because canaries have failed with earlier writes. The canary web2 fails.",
		},
	} {
		t.Run(name, func(t *testing.T) {
			var s *fsm.State
			scenario.Observe(t, start+c.steps, func(state *fsm.State) { s = state })
			key, revisions := "", map[string]uint64{}
			for e := range s.Entries("cfg/", "") {
				for v := range s.Values(e) {
					if revisions[string(v.Data)] = v.Revision; string(v.Data) == "it" {
						key = e.Key
					}
				}
			}
			var canaries []wire.Canary
			for _, one := range c.canaries {
				k := wire.CanaryKey{Key: key}
				for _, value := range one.values {
					k.Writes = append(k.Writes, revisions[value])
				}
				canaries = append(canaries, wire.Canary{
					Name: one.name, State: one.state, Second: one.isSecond, Failing: true, Failure: "fails", Keys: []wire.CanaryKey{k},
				})
			}
			for _, asked := range []string{key, "cfg/"} {
				q := rollouts.Query{Prefix: asked, MayRead: readsAll, Now: time.Now(), Index: &rollouts.Index{}, Written: writtenIn(s)}
				p := q.WriteProgress(s, revisions["it"], func() []wire.Canary { return canaries })
				if diff := cmp.Diff([]string{c.state, c.summary}, []string{p.State, p.Summary}); diff != "" {
					t.Errorf("%s (-want +got):\n%s", asked, diff)
				}
			}
		})
	}
}
