package rollouts_test

import (
	"regexp"
	"strings"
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
		"not healthy yet":     {"put cfg/web/a=it; healthy web1; trying web2", nil, wire.WriteSpreading, "1 of the 2 consumers that report has the write."},
		"other services":      {"put cfg/web/a=it; healthy web1 web2", nil, wire.WriteArrived, "The 2 consumers that report have the write."},
		"one has stopped":     {"put cfg/web/a=it; healthy web1; stop web2", nil, wire.WriteArrived, "The one consumer that reports has the write."},
		"a deployment's kill": {"put cfg/web/a=it; healthy web1; trying web2; exit web2", nil, wire.WriteArrived, "The one consumer that reports has the write."},
		"held back": {
			`x: put cfg/web/a=it; put cfg/web/b=1; healthy web1; healthy web2 {"held":[$x],"runningHeld":[$x]}`,
			nil, wire.WriteSpreading, "1 of the 2 consumers that report has the write.",
		},
		"a first failed check": {
			"put cfg/web/a=it; healthy web1; trying web2" + failing,
			nil, wire.WriteSpreading, "1 of the 2 consumers that report has the write. web2 has not passed its health check yet: 503.",
		},
		"urgent, and a check fails": {
			"put cfg/web/a=it" + urgent + "; healthy web1; trying web2" + failing,
			nil, wire.WriteArrived, "The 2 consumers that report have the write. web2 has not passed its health check yet: 503.",
		},
		"urgent and deadly": {
			"put cfg/web/a=it" + urgent + "; trying web1 web2; exit web1 web2",
			nil, wire.WriteBlocked, "0 of the 2 consumers that report have the write. web1 has ended before it was healthy.",
		},
		"its canary refuses": {
			"put cfg/web/a=it; refused web1",
			[]canary{{"web1", wire.ConsumerRefused, false, []string{"it"}}},
			wire.WriteRefused, "0 of the 2 consumers that report have the write. The canary web1 fails.",
		},
		"a correction that is not tried yet": {
			"put cfg/web/a=bad; refused web1; put cfg/web/a=it",
			[]canary{{"web1", wire.ConsumerRefused, false, []string{"bad", "it"}}},
			wire.WriteSpreading, "0 of the 2 consumers that report have the write. The canary web1 is trying the write.",
		},
		"a correction that is bad too": {
			"put cfg/web/a=bad; refused web1; put cfg/web/a=it; refused web1",
			[]canary{{"web1", wire.ConsumerRefused, false, []string{"bad", "it"}}},
			wire.WriteRefused, "0 of the 2 consumers that report have the write. The canary web1 fails.",
		},
		"two canaries fail with other writes": {
			"put cfg/web/a=bad; refused web1; put cfg/web/a=worse; refused web2; put cfg/web/a=it",
			[]canary{{"web2", wire.ConsumerRefused, true, []string{"worse"}}},
			wire.WriteBlocked, "0 of the 2 consumers that report have the write. No further consumer tries the write, because canaries have failed with earlier writes. The canary web2 fails.",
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

// If this fails, on-call takes a kill switch for delivered although some consumers don't run it.
func TestWriteProgressNamesWhomItMisses(t *testing.T) {
	const (
		start    = "put cfg/web/a=old base/k=old base/db/host=old\nservice eu base/ eu/\nservice us base/ us/\n"
		two      = "healthy web1 web2; "
		arrived  = "The 2 consumers that report have the write."
		mayRun   = " stopped reporting, and may still run without the write: "
		unused   = "blocked overridden: No consumer that reports uses the write. "
		replaced = "blocked replaced: admin has replaced the value of cfg/web/a, at revision N. "
	)
	for name, c := range map[string]struct {
		steps string // the write in question is the first with the value "it"
		want  string // with N for a revision, and T for a time
		reads string // the only prefix that the caller may read
	}{
		"one is cut off": {
			steps: two + "healthy web3; mute web3; wait 1m; put cfg/web/a=it --now; healthy web1 web2",
			want:  "arrived: " + arrived + " 1 consumer has" + mayRun + "web3 (last report T ago).",
		},
		"one is cut off while it tries the write": {
			steps: two + "healthy web3; put cfg/web/a=it --now; healthy web1 web2; trying web3; mute web3; wait 1m",
			want:  "arrived: " + arrived + " 1 consumer has" + mayRun + "web3 (last report T ago).",
		},
		"one is cut off after it ran the write": {
			steps: two + "healthy web3; put cfg/web/a=it --now; healthy web1 web2 web3; mute web3; wait 1m",
			want:  "arrived: " + arrived,
		},
		"none reports": {
			steps: two + "healthy web3 web4 web5 web6 web7; wait 1m; mute web1 web2; wait 1m; mute web3 web4 web5 web6; wait 1m; mute web7; wait 1m; put cfg/web/a=it --now",
			want: "blocked silent: No consumer reports. 7 consumers have" + mayRun +
				"web7 (last report T ago), web3 (last report T ago), web4 (last report T ago), web5 (last report T ago), web6 (last report T ago) and 2 more.",
		},
		"all have stopped in good order": {
			steps: two + "stop web1 web2; put cfg/web/a=it --now",
			want:  "unwatched: No consumer reports that it follows this write.",
		},
		"overridden for all": {
			steps: "put eu/k=1; healthy eu1 eu2; put base/k=it --now",
			want:  unused + "The layer eu/ overrides it for 2 consumers.",
		},
		"overridden by two layers": {
			steps: "put eu/k=1 us/k=1; healthy eu1 us1; put base/k=it --now; healthy eu1 us1",
			want:  unused + "The layers eu/, us/ override it for 2 consumers.",
		},
		"overridden for some": {
			steps: "put eu/k=1; healthy eu1 us1 us2; put base/k=it --now; healthy us1 us2",
			want:  "arrived: The 2 consumers that report and use the key have the write. The layer eu/ overrides it for 1 other consumer.",
		},
		"overridden by a section": {
			steps: "put eu/k/x=1; healthy eu1; put base/k=it --now; healthy eu1",
			want:  unused + "The layer eu/ overrides it for 1 consumer.",
		},
		"its section is overridden": {
			steps: "put eu/db=none; healthy eu1; put base/db/host=it --now; healthy eu1",
			want:  unused + "The layer eu/ overrides it for 1 consumer.",
		},
		"overridden in part": {
			steps: "put eu/k=1; healthy eu1 eu2; put base/k=it base/other=1 --now; healthy eu1 eu2",
			want:  "arrived: " + arrived + " The layer eu/ overrides a part of it.",
		},
		"overridden by a hidden layer": {
			steps: "put eu/k=1; healthy eu1; put base/k=it --now", reads: "base/",
			want: unused + "A layer that you may not read overrides it for 1 consumer.",
		},
		"a null, a neighbour and a lease override nothing": {
			steps: "put eu/db=null eu/db/port=1; put us/db/host=1 --ttl=1h; healthy eu1 us1; put base/db/host=it --now; healthy eu1 us1",
			want:  "arrived: " + arrived,
		},
		"the override is held back": {
			steps: `healthy eu1 eu2; x: put eu/k=1; put base/k=it --now; healthy eu1 eu2 {"held":[$x],"runningHeld":[$x]}`,
			want:  "arrived: " + arrived,
		},
		"the delete of the override is held back": {
			steps: `put eu/k=1; healthy eu1; x: put eu/k=; put base/k=it --now; healthy eu1 {"held":[$x],"runningHeld":[$x]}`,
			want:  unused + "The layer eu/ overrides it for 1 consumer.",
		},
		"the override has just been deleted": {
			steps: "put eu/k=1; healthy eu1; put eu/k=; put base/k=it --now",
			want:  "spreading: The one consumer that reports lacks the write.",
		},
		"rolled back": {
			steps: two + "put cfg/web/a=it; refused web1; put cfg/web/a=old --rollback; healthy web1 web2",
			want:  replaced + "0 of the 2 consumers that report have the write.",
		},
		"replaced, and the caller may not read the key": {
			steps: two + "put cfg/web/a=it --now; put cfg/web/a=other --now", reads: "base/",
			want: "blocked replaced: Another write has replaced the value of a key that you may not read, at revision N. " +
				"0 of the 2 consumers that report have the write.",
		},
		"deleted after one took it": {
			steps: two + "put cfg/web/a=it --now; healthy web1 web2; put cfg/web/a=; healthy web2",
			want:  replaced + "1 of the 2 consumers that report has the write.",
		},
		"repeated": {
			steps: two + `x: put cfg/web/a=it; put cfg/web/a=it --now; healthy web1 web2 {"held":[$x],"runningHeld":[$x]}`,
			want:  "arrived: " + arrived,
		},
		"repeated after another value": {
			steps: two + "put cfg/web/a=it; put cfg/web/a=other; healthy web1 web2; put cfg/web/a=it; healthy web1",
			want:  "spreading: 1 of the 2 consumers that report has the write.",
		},
		"replaced, and nobody follows it": {
			steps: "put cfg/job/a=it --now; put cfg/job/a=other",
			want:  "unwatched: No consumer reports that it follows this write.",
		},
	} {
		t.Run(name, func(t *testing.T) {
			var s *fsm.State
			scenario.Observe(t, start+c.steps, func(state *fsm.State) { s = state })
			var revision uint64
			var folder string
			for e := range s.Entries("", "") {
				for v := range s.Values(e) {
					if string(v.Data) == "it" {
						revision, folder = v.Revision, e.Key[:strings.Index(e.Key, "/")+1]
					}
				}
			}
			mayRead := func(key string) bool { return strings.HasPrefix(key, c.reads) }
			q := rollouts.Query{Prefix: folder, MayRead: mayRead, Now: time.Now(), Index: &rollouts.Index{}, Written: writtenIn(s)}
			p := q.WriteProgress(s, revision, func() []wire.Canary { return nil })
			got := strings.TrimSpace(p.State+" "+p.Reason) + ": " + p.Summary
			got = regexp.MustCompile(`revision \d+`).ReplaceAllString(got, "revision N")
			got = regexp.MustCompile(`\w+ ago`).ReplaceAllString(got, "T ago")
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}
