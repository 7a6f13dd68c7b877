package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// checkVersions goes by what the running nodes say of themselves. The records of members are no guide, because
// after a full stop they all name the old build.
func checkVersions(c *Check, f *facts) string {
	users := make(map[string][]string)
	oneLevel := !slices.ContainsFunc(f.seen, func(n node) bool { return n.Status.KnownLevel != f.seen[0].Status.KnownLevel })
	for _, n := range f.seen {
		build := n.Status.Build
		if !oneLevel { // builds between two releases have the same number
			build += fmt.Sprintf(" with level %d", max(n.Status.KnownLevel, 1))
		}
		users[build] = append(users[build], n.Name)
	}
	builds := slices.Sorted(maps.Keys(users))
	advice := "Finish the upgrade, one node after the other."
	if oldest, newest, found := findFarApart(f.seen); found {
		advice = "Back up, stop all nodes, and start them all with the newest build. Then run " + f.Advise("fencekv upgrade finalize") + "."
		c.add(Fail, advice, "%s runs %s and %s runs %s, which are more than one release apart.",
			oldest, oldest.Status.Build, newest, newest.Status.Build)
	}
	for _, n := range f.seen {
		if s := n.Status; s.RaiseWaits() {
			c.add(Warn, "Once you are sure to keep this build, run "+f.Advise("fencekv upgrade finalize")+".",
				"Every node knows level %d, and the cluster is at level %d.", s.KnownLevel, s.Level)
			f.needs(finalize, wholeStore)
			break
		}
	}
	if len(builds) == 1 {
		return fmt.Sprintf("Every node runs %s.", builds[0])
	}
	for _, build := range builds {
		c.add(Warn, advice, "%s runs on %s.", build, strings.Join(users[build], ", "))
	}
	return ""
}

// findFarApart returns the nodes with the oldest and the newest release, if another release lies between those.
// It leaves out builds that name no release.
func findFarApart(nodes []node) (oldest, newest node, found bool) {
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(n node) bool { return releaseOf(n) == nil })
	if len(nodes) == 0 {
		return oldest, newest, false
	}
	byRelease := func(a, b node) int { return releaseOf(a).compare(*releaseOf(b)) }
	oldest, newest = slices.MinFunc(nodes, byRelease), slices.MaxFunc(nodes, byRelease)
	return oldest, newest, !releaseOf(oldest).isNear(*releaseOf(newest))
}

// release is the number of a build without its patch, which changes no protocol.
type release struct{ major, minor int }

// releaseOf returns nil if the node's build names no release.
func releaseOf(n node) *release {
	var r release
	if n.Status.Build == "(devel)" { // only the first releases report no number
		return &r
	}
	if _, err := fmt.Sscanf(strings.TrimPrefix(n.Status.Build, "v"), "%d.%d", &r.major, &r.minor); err != nil {
		return nil
	}
	return &r
}

func (r release) compare(other release) int {
	return cmp.Or(cmp.Compare(r.major, other.major), cmp.Compare(r.minor, other.minor))
}

// isNear reports whether later is r itself, or may be the release that follows it.
func (r release) isNear(later release) bool {
	return later == r || later == release{r.major, r.minor + 1} || later == release{r.major + 1, 0}
}
