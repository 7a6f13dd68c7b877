// Package lazy compiles regular expressions at their first use.
//
// A command needs only a few of them. To compile all at the start would take a tenth of its time, and cause a garbage
// collection that costs as much again. See make bench NAME=commands.
package lazy

import (
	"regexp"
	"sync"
)

// Regexp returns a function that returns regexp.MustCompile(expression), and compiles it only once.
func Regexp(expression string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(expression) })
}
