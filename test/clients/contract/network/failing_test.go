//go:build linux

package network

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// isKnownToFail reports whether a pattern in one of the files in failing/ matches the name of a case.
func isKnownToFail(t *testing.T) bool {
	files, err := filepath.Glob("failing/*.txt")
	must(t, err)
	for _, file := range files {
		text, err := os.ReadFile(file)
		must(t, err)
		for pattern := range strings.FieldsSeq(string(text)) {
			if regexp.MustCompile(pattern).MatchString(t.Name()) {
				return true
			}
		}
	}
	return false
}
