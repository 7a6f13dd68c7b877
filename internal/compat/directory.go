package compat

import (
	"bytes"
	"regexp"
	"unicode/utf8"
)

// This is how 0.2 read a directory. Stores still have its keys, so these rules are also needed
// without the switch.

var skippedName = regexp.MustCompile(`^\.|~$|^#.*#$|\.(bak|orig)$`)

// SkipsName reports whether 0.2 skipped a file or a directory with this name.
func SkipsName(name string) bool { return skippedName.MatchString(name) }

// FileValue returns the value that 0.2 made of a file: binary data as it is, and text without one
// newline at its end.
func FileValue(data []byte) []byte {
	text, found := bytes.CutSuffix(data, []byte("\n"))
	if !found || !utf8.Valid(data) {
		return data
	}
	return bytes.TrimSuffix(text, []byte("\r"))
}
