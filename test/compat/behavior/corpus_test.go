//go:build linux

package behavior

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/fencekv/fencekv/test/compat"
	"github.com/fencekv/fencekv/test/kit/harness"
)

var show = flag.Bool("show", false, "print the result of each step with this build")

// comparison is a run of a case, and the run of a release that it must match.
type comparison struct {
	name          string // in the list of differences
	released, now builds
}

// If TestCorpus fails, a script that was written for a release gets another result from this build.
func TestCorpus(t *testing.T) {
	for _, r := range selected(releases()) {
		r.Binary(t)
	}
	listed := readDifferences(t)
	for _, c := range readCorpus(t) {
		if testing.Short() && slices.Contains(c.needs, compat.First().Version) {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			checkCase(t, c, listed)
		})
	}
}

// checkCase runs this build, and then each release whose recorded results don't agree with it. So a
// failure never rests on a recording.
func checkCase(t *testing.T, c corpusCase, listed differences) {
	var variables []string
	for _, name := range c.needs {
		variables = append(variables, fixtures[name](t)...)
	}
	comparisons := comparisonsOf(t, c, listed)
	current, released := map[builds]bool{}, map[builds]bool{}
	for _, pair := range comparisons {
		current[pair.now] = true
	}
	results := runAll(t, c, current, variables)
	for _, pair := range comparisons {
		results[pair.released] = recordingOf(t, c, pair.released.node).read()
		if results[pair.released] == nil || mismatches(c, pair, results, listed) != nil {
			released[pair.released] = true
		}
	}
	maps.Copy(results, runAll(t, c, released, variables))
	if oldest := comparisons[0]; oldest.name == c.releases[0].Version {
		checkSteps(t, c, results[oldest.released])
	}
	for _, pair := range comparisons {
		for _, text := range mismatches(c, pair, results, listed) {
			t.Error(text)
		}
	}
	if *show {
		showResults(t, c, results[comparisons[0].now])
	}
	if !t.Failed() {
		for b := range released {
			recordingOf(t, c, b.node).write(t, results[b])
		}
	}
}

// selected returns all releases, or with -short only the newest.
func selected(all []compat.Release) []compat.Release {
	if testing.Short() {
		return all[len(all)-1:]
	}
	return all
}

func comparisonsOf(t *testing.T, c corpusCase, listed differences) (all []comparison) {
	today := os.Getenv(harness.BinaryVariable)
	for _, r := range selected(c.releases) {
		old, mixed := r.Binary(t), ""
		if c.mixesBuilds() {
			mixed = old
		}
		released := builds{old, old, mixed, ""}
		all = append(all, comparison{r.Version, released, builds{today, today, mixed, ""}})
		if c.oldCLI && !testing.Short() {
			all = append(all, comparison{r.Version + "-cli", released, builds{old, today, mixed, ""}})
		}
		if slices.ContainsFunc(listed, func(d difference) bool { return d.kind == "switch" && slices.Contains(d.against, r.Version) }) {
			all = append(all, comparison{r.Version, released, builds{today, today, mixed, "FENCEKV_COMPAT=" + strings.TrimSuffix(r.Version, ".0")}})
		}
	}
	return all
}

// runAll runs a case with each of the needed builds.
func runAll(t *testing.T, c corpusCase, needed map[builds]bool, variables []string) map[builds][]result {
	var running sync.WaitGroup
	var mu sync.Mutex
	all := map[builds][]result{}
	for b := range needed {
		dir, err := os.MkdirTemp("", "behavior") // short, because the path of a socket is limited
		check(t, err)
		running.Go(func() {
			defer os.RemoveAll(dir)
			results, err := runCase(c, b, dir, variables)
			if err != nil {
				t.Errorf("with %+v: %v", b, err)
			}
			mu.Lock()
			defer mu.Unlock()
			all[b] = results
		})
		if len(c.needs) > 0 {
			running.Wait() // the runs share the fixtures
		}
	}
	if running.Wait(); t.Failed() {
		t.FailNow()
	}
	return all
}

// checkSteps checks that the steps succeed and fail as the case says.
func checkSteps(t *testing.T, c corpusCase, oldest []result) {
	for i, s := range c.steps {
		if lines := oldest[i].lines; s.fails != (lines[0] != "exit 0") {
			t.Errorf("with %s, this step has %s: correct it, or change its $ or !\n@ %s\n%.300s", c.releases[0].Version, lines[0], s.place, oldest[i].stderr)
		}
	}
}

// mismatches returns what is wrong in the form that the list of differences has.
func mismatches(c corpusCase, pair comparison, results map[builds][]result, listed differences) (wrong []string) {
	title := pair.name
	if pair.now.setting != "" {
		title, listed = title+" with "+pair.now.setting, listed.withSwitch()
	}
	for i, s := range c.steps {
		released, now := results[pair.released][i], results[pair.now][i]
		unlisted, gone := listed.at(pair.name, s.place).compare(released.lines, now.lines)
		if len(unlisted) > 0 {
			wrong = append(wrong, fmt.Sprintf("against %s, this is not in %s:\n@ %s\n%s%s", title, differencesFile, s.place, strings.Join(unlisted, "\n"), stderrOf(released, now)))
		}
		if len(gone) > 0 {
			wrong = append(wrong, fmt.Sprintf("against %s, this is listed but does not occur:\n@ %s\n%s", title, s.place, strings.Join(gone, "\n")))
		}
	}
	return wrong
}

func stderrOf(released, now result) string {
	if released.stderr == now.stderr {
		return ""
	}
	return fmt.Sprintf("\n# stderr was %.300q and is %.300q", released.stderr, now.stderr)
}

func showResults(t *testing.T, c corpusCase, results []result) {
	for i, s := range c.steps {
		t.Logf("@ %s\n%s%s", s.place, strings.Join(results[i].lines, "\n"), stderrOf(result{}, results[i]))
	}
}
