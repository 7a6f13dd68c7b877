package counterparts

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// If this fails, a run with another version passes for one with the pinned version.
func TestVersions(t *testing.T) {
	for _, c := range []struct {
		series, reported string
		want             bool
	}{
		{"8.4", "8.4.2", true},
		{"8.4", "8.40.1", false},
		{"9", "10.11.9-MariaDB", false},
		{"21", "javac 21", true},
		{"18", "PostgreSQL 15.18 (Debian 15.18-0)", false},
		{"18", "", false},
	} {
		if got := (Pin{Series: c.series}).hasVersion(c.reported); got != c.want {
			t.Errorf("is %q of the series %s? Got %v", c.reported, c.series, got)
		}
	}
}

// If this fails, the README names a version that we don't test with, or no row runs a pin.
func TestReadmeListsThePins(t *testing.T) {
	rows := map[string][]string{} // by pin
	for _, line := range matches(t, "matrix.txt", `(?m)^([a-z]\S*) +(\S+)`) {
		for name := range strings.SplitSeq(line[2], ",") {
			if _, err := named(name); err != nil {
				t.Error(err)
			}
			rows[name] = append(rows[name], "`"+line[1]+"`")
		}
	}
	var want, got []string
	for _, pin := range Pins() {
		first := pin.Packages[0]
		version := first[strings.LastIndexAny(first, "=@:")+1:]
		if !pin.hasVersion(version) {
			t.Errorf("%s installs version %s", pin.Name, version)
		}
		if len(rows[pin.Name]) == 0 {
			t.Errorf("no row of matrix.txt has %s", pin.Name)
		}
		want = append(want, version+" | "+strings.Join(slices.Compact(rows[pin.Name]), ", "))
	}
	for _, line := range matches(t, "README.md", `(?m)^\|[^|]+\| ([\d.]+ \|[^|\n]+) \|`) {
		got = append(got, line[1])
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("versions and rows in README.md (-want +got):\n%s", diff)
	}
}

func matches(t *testing.T, file, pattern string) [][]string {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return regexp.MustCompile(pattern).FindAllStringSubmatch(string(text), -1)
}
