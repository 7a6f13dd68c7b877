package tree

import (
	"fmt"
	"strings"
	"unicode/utf16"
)

func writeProperties(t Tree) ([]byte, error) {
	return writeLines(t, func(key string, v Value) (string, error) {
		if err := checkPlainText(v, ".properties"); err != nil {
			return "", err
		}
		return escapeProperty(key, " =:#!") + "=" + escapeProperty(v.Text(), ""), nil
	})
}

// escapeProperty returns s with a backslash before the special characters and before a space at its
// start. The result is ASCII, because Java reads a file as either Latin-1 or UTF-8.
func escapeProperty(s, special string) string {
	var b strings.Builder
	for i, r := range s {
		switch {
		case r == '\\' || r == ' ' && i == 0 || strings.ContainsRune(special, r):
			b.WriteString(`\` + string(r))
		case r == '\n':
			b.WriteString(`\n`)
		case r < ' ' || r > '~':
			for _, unit := range utf16.AppendRune(nil, r) {
				fmt.Fprintf(&b, `\u%04x`, unit)
			}
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}
