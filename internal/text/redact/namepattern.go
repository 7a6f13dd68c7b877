package redact

import (
	"regexp"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/internal/text/lazy"
)

// namePattern is a regular expression that only matches names with one of a few parts. Most names have none, and
// looking for those is far quicker than matching. An import asks about each of its keys.
type namePattern struct {
	parts  []string
	regexp func() *regexp.Regexp
}

// namePatterns has all of them, for the test that their parts are complete.
var namePatterns []namePattern

// newNamePattern takes the parts with spaces between them. Call it only to initialize a variable of the package.
func newNamePattern(parts, expression string) namePattern {
	p := namePattern{strings.Fields(parts), lazy.Regexp(expression)}
	namePatterns = append(namePatterns, p)
	return p
}

func (p namePattern) matches(name string) bool {
	return slices.ContainsFunc(p.parts, func(part string) bool { return strings.Contains(name, part) }) && p.regexp().MatchString(name)
}
