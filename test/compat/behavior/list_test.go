//go:build linux

package behavior

import (
	"slices"
	"strings"
	"testing"

	switches "github.com/fencekv/fencekv/internal/compat"
	"github.com/fencekv/fencekv/test/compat"
)

// notInCorpus has the cases of the switch that no step shows, with the reason.
var notInCorpus = map[string]string{
	"java-batches":    "it needs PostgreSQL. TestJavaBatchesOf05 checks it instead",
	"render-timeouts": "a step would wait for minutes. TestDefaultsOfTheSwitchExist checks the flags instead",
}

// If this fails, nothing shows that a case of the switch gives the result of the real release.
func TestSwitchIsExercised(t *testing.T) {
	listed := readDifferences(t)
	for _, c := range switches.Cases() {
		exercised := slices.ContainsFunc(listed, func(d difference) bool { return d.name == c.Name && slices.Contains(d.against, c.Until+".0") })
		if exercised == (notInCorpus[c.Name] != "") {
			t.Errorf("the case %s must be either in %s, against %s.0, or in notInCorpus", c.Name, differencesFile, c.Until)
		}
	}
	for _, d := range listed {
		if d.kind == "switch" && !slices.ContainsFunc(switches.Cases(), func(c *switches.Case) bool { return c.Name == d.name }) {
			t.Errorf("%s names %s, which is no case of the switch", differencesFile, d.name)
		}
	}
}

// If this fails, the list has an entry that is never checked, calls a change an addition, or excuses
// a new break.
func TestListFitsCorpus(t *testing.T) {
	places := map[[2]string]bool{} // by run and place
	for _, c := range readCorpus(t) {
		for _, r := range c.releases {
			for _, s := range c.steps {
				places[[2]string{r.Version, s.place}], places[[2]string{r.Version + "-cli", s.place}] = true, c.oldCLI
			}
		}
	}
	for _, d := range readDifferences(t) {
		for _, run := range d.against {
			if !places[[2]string{run, d.place}] && run != compat.Last().Version+"-tests" { // TestOwnTests checks those
				t.Errorf("no run %s has the step %s", run, d.place)
			}
		}
		removes := slices.ContainsFunc(d.lines, func(line string) bool { return line[0] == '-' })
		switch isTest := strings.HasSuffix(d.against[0], "-tests"); {
		case len(d.lines) == 0:
			t.Errorf("%s has no lines", d.place)
		case (d.kind == "changed" || d.kind == "broken") && strings.Contains(strings.Join(d.against, " "), compat.Last().Version):
			t.Errorf("%s: no release has this break yet, so change the product", d.place)
		case d.kind == "addition" && removes && !isTest && !slices.Contains(d.lines, "+ exit 0"):
			t.Errorf("%s: an addition only adds lines, unless the release has refused the step", d.place)
		}
	}
}
