package steering

import (
	"maps"
	"slices"
)

// IsReason reports whether Failure.Reason returns a text. Plans know the undos of the leader by that, also in old
// data, so a sentence never changes or goes away.
func IsReason(text string) bool {
	return text == NoFailure.Reason() || slices.Contains(slices.Collect(maps.Values(reasons)), text)
}
