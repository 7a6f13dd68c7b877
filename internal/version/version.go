// Package version holds the number of the release that this source is, or will become.
package version

import (
	"fmt"
	"slices"
	"strings"
)

// Number is the version of the binary, the packages and the clients. The manifests and the clients
// for Python and JavaScript have to repeat it, and a test names each file that differs.
const Number = "0.12.0"

// OfNode returns the version of a node, given the build that it reports and the newest level that it
// knows. Releases before 0.4.0 report no number, but each of them knows another level.
func OfNode(build string, knownLevel uint64) string {
	if build != "(devel)" && !strings.HasPrefix(build, "v0.0.0-") {
		return build
	}
	switch knownLevel {
	case 0, 1: // its status has no level
		return "0.2.0"
	case 2:
		return "0.3.0"
	}
	return build
}

// IsBefore reports whether a result of OfNode is older than a release such as "0.11". It is false if that is not known.
func IsBefore(node, release string) bool {
	parse := func(text string) (number [2]int, ok bool) {
		_, err := fmt.Sscanf(strings.TrimPrefix(text, "v"), "%d.%d", &number[0], &number[1])
		return number, err == nil && number != [2]int{}
	}
	have, isKnown := parse(node)
	want, _ := parse(release)
	return isKnown && slices.Compare(have[:], want[:]) < 0
}
