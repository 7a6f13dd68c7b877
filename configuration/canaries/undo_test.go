package canaries_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/configuration/canaries"
	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/scenario"
)

// If this fails, the advice for a failed canary is refused, restores a bad value, or undoes somebody else's write.
func TestAdviceLeadsToReleasedValues(t *testing.T) {
	seen := map[string]int{}
	for seed := range uint64(40) {
		story := drawStory(rand.New(rand.NewPCG(seed, 0)))
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			scenario.Observe(t, story, func(s *fsm.State) {
				for _, prefix := range []string{"cfg/", "cfg/web/"} {
					if err := checkAdvice(s, prefix, seen); err != nil && !t.Failed() {
						t.Errorf("%s at revision %d: %v\n%s", prefix, s.Revision(), err, story)
					}
				}
			})
		})
	}
	for _, kind := range []string{"tree", "key", "gone", "none", "several canaries"} {
		if seen[kind] < 5 {
			t.Errorf("the stories have only %d cases of %q: %v", seen[kind], kind, seen)
		}
	}
}

// If this fails, a busy key drops out of its failed canary's status, or the advice restores one of its bad values.
func TestAdviceForManyWrites(t *testing.T) {
	var got wire.Canary
	scenario.Observe(t, `service web --canaries; retain cfg/; put cfg/web/size=old
		healthy web1 web2
		put cfg/web/size=bad; sick web2
		repeat 70 put cfg/web/size=worse; sick web2`, func(s *fsm.State) {
		if all := canaries.List(s, "cfg/", time.Now(), func(string) bool { return true }); len(all) > 0 {
			got = all[0]
		}
	})
	if len(got.Keys) != 1 || len(got.Keys[0].Writes) != 64 {
		t.Errorf("want one key with 64 writes, got %v", got.Keys)
	}
	if diff := cmp.Diff([]wire.KeyUndo{{Key: "cfg/web/size", Version: 1}}, got.UndoKeys); diff != "" {
		t.Errorf("the advice (-want +got):\n%s", diff)
	}
}

// drawStory returns a scenario in which two services share a layer, and their canaries pass or fail by chance.
func drawStory(r *rand.Rand) string {
	keys := []string{"cfg/base/a", "cfg/base/b", "cfg/web/c", "cfg/web/db/d", "cfg/web/log/e", "cfg/api/f", "cfg/other/g"}
	lines := []string{
		"service web cfg/base/ cfg/web/ --canaries; service api cfg/base/ cfg/api/ --canaries",
		[]string{"history 3", "history 8", "retain cfg/"}[r.IntN(3)],
		"put " + strings.Join(keys[1:], "=old ") + "=old",
		"healthy web1 web2 web3 api1 api2 api3",
	}
	isDeleted := map[string]bool{keys[0]: true}
	for step := range 16 {
		var pairs []string
		for _, n := range r.Perm(len(keys))[:1+r.IntN(3)] {
			pairs = append(pairs, fmt.Sprint(keys[n], "=", []any{step, step, step, "old"}[r.IntN(4)]))
		}
		key, _, _ := strings.Cut(pairs[0], "=")
		line := "put " + strings.Join(pairs, " ")
		switch r.IntN(12) {
		case 0:
			line += " --now"
		case 1, 2:
			line += " --part-of=1"
		case 3:
			line, pairs = "put "+pairs[0]+" --ttl=2s\nwait 3s", nil
			isDeleted[key] = true
		case 4:
			if !isDeleted[key] {
				line, pairs, isDeleted[key] = "put "+key+"=", nil, true
			}
		case 5:
			line, pairs = "rollout cfg/ "+strings.Join(pairs, " ")+"\nundo cfg/", nil
		}
		for _, pair := range pairs {
			key, _, _ := strings.Cut(pair, "=")
			isDeleted[key] = false
		}
		lines = append(lines, line)
		for _, service := range []string{"web", "api"} {
			first := []string{"sick", "sick", "refused", "healthy"}[r.IntN(4)]
			second := []string{"sick", "healthy", "healthy"}[r.IntN(3)]
			if r.IntN(4) > 0 {
				lines = append(lines, fmt.Sprintf("%s %s3; %s %[2]s2; healthy %[2]s1", first, service, second))
			}
		}
	}
	return strings.Join(lines, "\n")
}

// checkAdvice follows the advice of all failed canaries on a copy of the values, and compares the result.
func checkAdvice(s *fsm.State, prefix string, seen map[string]int) error {
	got := map[string]string{}
	for e := range s.ScanEntries("cfg/", "") {
		got[e.Key] = textOf(s.TreeValueAt(e, fsm.MaxNumber))
	}
	want, oldest, changedBy := maps.Clone(got), map[string]uint64{}, map[string]string{}
	change := func(key, value string, advice any) error {
		if other := changedBy[key]; other != "" && other != fmt.Sprint(advice) {
			return fmt.Errorf("both %s and %v change %s, so one refuses or undoes the other", other, advice, key)
		}
		got[key], changedBy[key] = value, fmt.Sprint(advice)
		return nil
	}
	failed := slices.DeleteFunc(canaries.List(s, prefix, time.Now(), func(string) bool { return true }), func(c wire.Canary) bool { return !c.HasFailed() })
	if len(failed) > 1 {
		seen["several canaries"]++
	}
	for _, c := range failed {
		if len(c.Keys) == 0 {
			return fmt.Errorf("%s has failed with no keys", c.Name)
		}
		if c.NoUndo != "" {
			isDocumented := strings.Contains(c.NoUndo, "may be the correction") || strings.HasPrefix(c.NoUndo, "most other consumers")
			if seen["none"]++; !isDocumented || len(c.Undo)+len(c.UndoKeys) > 0 {
				return fmt.Errorf("%s has no advice, because %s", c.Name, c.NoUndo)
			}
			continue
		}
		for _, k := range c.Keys {
			if isDeleted := textOf(s.TreeValueAt(s.Entry(k.Key), fsm.MaxNumber)) == ""; isDeleted != k.Deleted {
				return fmt.Errorf("%s is deleted: %t, but the canary says %t", k.Key, isDeleted, k.Deleted)
			}
			if oldest[k.Key] == 0 || k.Writes[0] < oldest[k.Key] {
				oldest[k.Key], want[k.Key] = k.Writes[0], versionOf(s, k.Key, k.Released, k.Gone)
			}
		}
		for _, u := range c.Undo {
			seen["tree"]++
			changes, err := history.Revert(s, u.Prefix, u.Only)
			if err != nil {
				return fmt.Errorf("%v is refused: %w", u, err)
			}
			for _, k := range changes {
				if err := change(k.Key, textOf(k.New, true), u); err != nil {
					return err
				}
			}
		}
		for _, k := range c.UndoKeys {
			if seen["key"]++; k.Gone {
				seen["gone"]++
			}
			if err := change(k.Key, versionOf(s, k.Key, k.Version, k.Gone), k); err != nil {
				return err
			}
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		return fmt.Errorf("the advice of %+v leads to other values (-want +got):\n%s", failed, diff)
	}
	return nil
}

func textOf(v *fsm.Value, _ bool) string {
	if v == nil || v.Deleted {
		return ""
	}
	return string(v.Data)
}

func versionOf(s *fsm.State, key string, version uint64, isGone bool) string {
	if isGone {
		return "a new value"
	}
	for v := range s.Values(s.Entry(key)) {
		if v.Version == version {
			return textOf(v, true)
		}
	}
	return ""
}
