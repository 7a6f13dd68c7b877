package cli

import (
	"strings"

	"github.com/fencekv/fencekv/internal/text/lazy"
)

// neededRight matches the released words with which nodes refuse a caller.
var neededRight = lazy.Regexp(`^forbidden: this needs the right ([a-z ]+?) on `)

// clarifyRights keeps "the right lock" from being read as "the correct lock". Scripts search for the node's words,
// so they stay, and the advice names the right.
func (e *explanation) clarifyRights() {
	found := neededRight().FindStringSubmatch(e.Wrong)
	if found == nil {
		return
	}
	rights := `the "` + strings.NewReplacer(" or ", `" or "`, " and the right ", `" right and the "`).Replace(found[1]) + `" right`
	e.advice = strings.Replace(e.advice, "administrator for it", "administrator for "+rights, 1)
}
