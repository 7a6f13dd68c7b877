//go:build linux

package behavior

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/rogpeppe/go-internal/diff"
)

const differencesFile = "testdata/differences.txt"

// difference is an entry of that file, for one place.
type difference struct {
	kind    string   // addition, corrected, changed, broken or switch
	name    string   // of the case of the switch
	against []string // the runs that have it
	place   string   // a step, or a file with tests of a release
	lines   []string // each begins with - or +
}

type differences []difference

var heading = regexp.MustCompile(`^== (?:(addition|corrected|changed|broken)|(switch) (\S+)) against (.+)$`)

func readDifferences(t *testing.T) differences {
	text, err := os.ReadFile(differencesFile)
	check(t, err)
	all, err := parseDifferences(string(text))
	check(t, err)
	return all
}

func parseDifferences(text string) (all differences, err error) {
	var entry difference
	hasReason, hasPlace := false, false
	for i, line := range strings.Split(text, "\n") {
		switch found := heading.FindStringSubmatch(line); {
		case line == "" || line[0] == '#':
		case found != nil:
			entry = difference{kind: found[1] + found[2], name: found[3], against: strings.Split(found[4], ", ")}
			hasReason, hasPlace = false, false
		case strings.HasPrefix(line, "@ ") && hasReason:
			entry.place, hasPlace = line[2:], true
			all = append(all, entry)
		case (line[0] == '-' || line[0] == '+') && hasPlace:
			all[len(all)-1].lines = append(all[len(all)-1].lines, line)
		case entry.kind != "" && !hasPlace && !strings.ContainsAny(line[:1], "=@+-"):
			hasReason = true
		default:
			return nil, fmt.Errorf("%s:%d: an entry is a heading, a reason, and places with their lines", differencesFile, i+1)
		}
	}
	return all, nil
}

// at returns the differences that a run has at a place.
func (all differences) at(run, place string) differences {
	return slices.DeleteFunc(slices.Clone(all), func(d difference) bool { return d.place != place || !slices.Contains(d.against, run) })
}

// withSwitch returns the differences that remain if the switch is set.
func (all differences) withSwitch() differences {
	return slices.DeleteFunc(slices.Clone(all), func(d difference) bool { return d.kind == "switch" })
}

// compare returns the lines in which two results differ although none of all lists them, and the
// listed lines in which they don't.
func (all differences) compare(released, now []string) (unlisted, gone []string) {
	for _, d := range all {
		gone = append(gone, d.lines...)
	}
	for _, line := range changedLines(released, now) {
		if i := slices.Index(gone, line); i >= 0 {
			gone = slices.Delete(gone, i, i+1)
		} else {
			unlisted = append(unlisted, line)
		}
	}
	return unlisted, gone
}

// changedLines returns the lines that only before has with a -, and those that only after has with a +.
func changedLines(before, after []string) (changed []string) {
	text := func(lines []string) []byte { return []byte(" " + strings.Join(lines, "\n ") + "\n") }
	for line := range strings.SplitSeq(string(diff.Diff("", text(before), "", text(after))), "\n") {
		if strings.HasPrefix(line, "- ") || strings.HasPrefix(line, "+ ") {
			changed = append(changed, line)
		}
	}
	return changed
}

// If this fails, a listed difference hides another one, or stays in the list after it is gone.
func TestCompare(t *testing.T) {
	listed, err := parseDifferences("== switch null against 0.2.0\nWhy.\n@ a: get\n- out null\n+ out empty\n" +
		"== addition against 0.2.0, 0.3.0\nWhy.\n@ a: get\n+ out more\n")
	check(t, err)
	old := listed.at("0.2.0", "a: get")
	for name, c := range map[string]struct {
		listed              differences
		now, unlisted, gone []string
	}{
		"as listed":      {old, []string{"exit 0", "out empty", "out more"}, nil, nil},
		"one more":       {old, []string{"exit 1", "out empty", "out more"}, []string{"- exit 0", "+ exit 1"}, nil},
		"twice":          {old, []string{"exit 0", "out empty", "out more", "out more"}, []string{"+ out more"}, nil},
		"gone":           {old, []string{"exit 0", "out empty"}, nil, []string{"+ out more"}},
		"switched":       {old.withSwitch(), []string{"exit 0", "out null", "out more"}, nil, nil},
		"switch ignored": {old.withSwitch(), []string{"exit 0", "out empty", "out more"}, []string{"- out null", "+ out empty"}, nil},
		"another run":    {listed.at("0.2.0-cli", "a: get"), []string{"exit 0", "out null", "out more"}, []string{"+ out more"}, nil},
		"another step":   {listed.at("0.2.0", "a: put"), []string{"exit 0", "out null", "out more"}, []string{"+ out more"}, nil},
	} {
		unlisted, gone := c.listed.compare([]string{"exit 0", "out null"}, c.now)
		if wrong := cmp.Diff(fmt.Sprintf("%q %q", c.unlisted, c.gone), fmt.Sprintf("%q %q", unlisted, gone)); wrong != "" {
			t.Errorf("%s:\n%s", name, wrong)
		}
	}
}
