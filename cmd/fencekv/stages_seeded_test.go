package main

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

var stagesSeeds = flag.Uint64("stages.seeds", 8, "how many stories TestBadValueAmidGoodChanges tries")

// story changes the configuration of a company at random, and knows what must be left of that.
type story struct {
	*company
	*rand.Rand
	good      map[string]map[string]string // by layer and name
	instances map[string][]string          // their layers
	changes   int
}

const sharedLayer = "cfg/defaults/"

// If this fails, a bad value reaches more than its canary, or the printed advice leaves a consumer broken or
// undoes somebody's good change. Of four stories, one kills the leader, one the pipeline, and one both.
func TestBadValueAmidGoodChanges(t *testing.T) {
	for seed := range *stagesSeeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { newStory(t, seed).tell(seed&1 != 0, seed&2 != 0) })
		})
	}
}

func newStory(t *testing.T, seed uint64) *story {
	s := &story{company: newCompany(t, 3), Rand: rand.New(rand.NewPCG(seed, 0)), good: map[string]map[string]string{}, instances: map[string][]string{}}
	s.write(sharedLayer, "limit", "")
	services := []string{"cfg/dev/api/", "cfg/dev/web/", "cfg/prod/api/", "cfg/prod/web/"}
	for _, layer := range services {
		s.write(layer, "password", "")
	}
	s.write(drawFrom(s, services), "limit", "") // a bad default makes no difference there
	for _, i := range s.Perm(2 * len(services)) {
		name := fmt.Sprint("i", i)
		s.instances[name] = []string{sharedLayer, services[i/2]}
		s.start(name, s.instances[name]...)
	}
	return s
}

func drawFrom[T any](s *story, all []T) T { return all[s.IntN(len(all))] }

func (s *story) layers() []string { return slices.Sorted(maps.Keys(s.good)) }

func (s *story) pause(most time.Duration) { time.Sleep(time.Duration(s.Int64N(int64(most)))) }

// write gives a key a good value that no other change has.
func (s *story) write(layer, name, flags string) {
	s.t.Helper()
	if s.changes++; s.good[layer] == nil {
		s.good[layer] = map[string]string{}
	}
	s.good[layer][name] = fmt.Sprint("good", s.changes)
	s.fencekv("apply - "+layer+" --wait 1m "+flags, name+": "+s.good[layer][name], 0, "")
}

func (s *story) changeOneOf(layers []string, flags string) {
	s.t.Helper()
	s.write(drawFrom(s, layers), drawFrom(s, []string{"password", "color", "size"}), flags)
	s.pause(4 * time.Second)
}

func (s *story) tell(killsLeader, killsPipeline bool) {
	for range 3 {
		s.changeOneOf(s.layers(), drawFrom(s, []string{"", "--rollout", "--rollout --stages 1,25% --bake 1s"}))
	}
	layer := drawFrom(s, append(s.layers(), sharedLayer, sharedLayer))
	others := slices.DeleteFunc(s.layers(), func(other string) bool { return other == layer })
	bad := drawFrom(s, []string{"limit", "added"}) + ": " + drawFrom(s, []string{"crash", "vanish", "stop"})
	s.t.Logf("%s gets %s", layer, bad)
	j := s.launch("apply - "+layer+" --rollout --stages 1,25% --bake 1m", bad)
	time.Sleep(time.Second)
	if killsPipeline {
		time.AfterFunc(time.Duration(s.Int64N(int64(6*time.Second))), j.kill)
	}
	if s.pause(3 * time.Second); killsLeader {
		leader := s.store.Leader()
		leader.Kill()
		s.changeOneOf(others, "")
		leader.Start()
	}
	for range s.IntN(3) {
		s.changeOneOf(others, "")
	}
	for range s.IntN(3) { // in the same layer, they wait for the pipeline's lock
		s.changeOneOf(append(others, layer, layer), "")
	}
	time.Sleep(time.Minute)
	s.followAdvice()
	<-j.done
	s.t.Logf("the pipeline exited with %d:\n%s", j.code, &j.out)
	s.check()
}

// followAdvice looks at all layers in any order, and runs each undo that it reads.
func (s *story) followAdvice() {
	prefixes := append(s.layers(), "cfg/", "cfg/prod/", "")
	s.Shuffle(len(prefixes), func(i, j int) { prefixes[i], prefixes[j] = prefixes[j], prefixes[i] })
	for _, prefix := range prefixes {
		args := strings.Fields("rollout status " + prefix + " --addr " + strings.Join(s.store.Endpoints(), ","))
		out, _ := runSimulated(s.t.Context(), s.store, "", args...)
		for _, advice := range advisedUndo.FindAllStringSubmatch(out, -1) {
			s.t.Logf("rollout status %s:\n%s", prefix, out)
			s.fencekv(advice[1], "", 0, "")
		}
	}
	time.Sleep(30 * time.Second)
}

func (s *story) check() {
	s.fencekv("rollout status", "", 0, "")
	for layer, keys := range s.good {
		var file strings.Builder
		for name, value := range keys {
			fmt.Fprintf(&file, "%s: %s\n", name, value)
		}
		s.fencekv("diff - "+layer+" --prune --exit-code", file.String(), 0, "")
	}
	want := map[string]string{}
	for instance, layers := range s.instances {
		merged := maps.Clone(s.good[layers[0]])
		maps.Copy(merged, s.good[layers[1]])
		var pairs []string
		for _, name := range slices.Sorted(maps.Keys(merged)) {
			pairs = append(pairs, name+"="+merged[name])
		}
		want[instance] = strings.Join(pairs, " ")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if diff := cmp.Diff(want, s.values); diff != "" {
		s.t.Errorf("values of the instances (-want +got):\n%s", diff)
	}
	if len(s.victims) != 1 {
		s.t.Errorf("the bad value has reached %q, want one instance", s.victims)
	}
}
