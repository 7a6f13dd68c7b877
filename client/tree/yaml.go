package tree

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/fencekv/fencekv/internal/text/lazy"
)

// plainYAML matches text that needs no quotes, unless it is one of reservedWords.
var plainYAML = lazy.Regexp(`^[A-Za-z_/][A-Za-z0-9_./-]*$`)

// reservedWords are read as booleans or null by some YAML parsers if they have no quotes.
var reservedWords = []string{"true", "false", "yes", "no", "on", "off", "null", "y", "n"}

func writeYAML(top object) []byte {
	var b bytes.Buffer
	if len(top) == 0 {
		return []byte("{}\n")
	}
	writeYAMLObject(&b, top, "")
	return b.Bytes()
}

// writeYAMLObject writes the names and values of o in lines that begin with indent.
func writeYAMLObject(b *bytes.Buffer, o map[string]any, indent string) {
	for _, name := range slices.Sorted(maps.Keys(o)) {
		written := quoteIfNeeded(name)
		if len(written) > 1000 { // YAML looks only this far for the colon
			written = "? " + written + "\n" + indent
		}
		b.WriteString(indent + written + ":")
		writeYAMLValue(b, o[name], indent+"  ")
	}
}

// writeYAMLList writes the items of list in lines that begin with indent.
func writeYAMLList(b *bytes.Buffer, list []any, indent string) {
	for _, item := range list {
		var lines bytes.Buffer
		writeYAMLValue(&lines, item, indent+"  ")
		b.WriteString(indent + "-")
		if inner, isNested := bytes.CutPrefix(lines.Bytes(), []byte("\n"+indent+"  ")); isNested {
			b.WriteByte(' ') // the first line of a nested value is on the line of the dash
			b.Write(inner)
		} else {
			b.Write(lines.Bytes())
		}
	}
}

// writeYAMLValue writes what follows a name or dash. Further lines begin with indent.
func writeYAMLValue(b *bytes.Buffer, v any, indent string) {
	switch v := v.(type) {
	case object:
		writeYAMLValue(b, map[string]any(v), indent)
	case map[string]any:
		if len(v) == 0 {
			b.WriteString(" {}\n")
			return
		}
		b.WriteByte('\n')
		writeYAMLObject(b, v, indent)
	case []any:
		if len(v) == 0 {
			b.WriteString(" []\n")
			return
		}
		b.WriteByte('\n')
		writeYAMLList(b, v, indent)
	case string:
		if fitsBlock(v) {
			writeYAMLBlock(b, v, indent)
		} else {
			b.WriteString(" " + quoteIfNeeded(v) + "\n")
		}
	case nil:
		b.WriteString(" null\n")
	default: // a number or boolean
		fmt.Fprintf(b, " %v\n", v)
	}
}

// quoteIfNeeded returns s as a YAML string, without quotes if possible.
func quoteIfNeeded(s string) string {
	if plainYAML().MatchString(s) && !slices.Contains(reservedWords, strings.ToLower(s)) {
		return s
	}
	return quoteYAML(s)
}

// fitsBlock reports whether s has several lines and can be written as a block ("|"), which is
// easier to read than a string in quotes.
func fitsBlock(s string) bool {
	if !strings.Contains(strings.TrimSuffix(s, "\n"), "\n") || strings.HasSuffix(s, "\n\n") {
		return false
	}
	for l := range strings.SplitSeq(strings.TrimSuffix(s, "\n"), "\n") {
		if l != strings.TrimRightFunc(l, unicode.IsSpace) {
			return false
		}
		if strings.ContainsFunc(l, func(r rune) bool { return r != '\t' && !unicode.IsPrint(r) }) {
			return false
		}
	}
	return !strings.ContainsRune(" \t\n", rune(s[0]))
}

// writeYAMLBlock writes s as a block.
func writeYAMLBlock(b *bytes.Buffer, s, indent string) {
	b.WriteString(" |")
	if !strings.HasSuffix(s, "\n") {
		b.WriteByte('-')
	}
	b.WriteByte('\n')
	for l := range strings.SplitSeq(strings.TrimSuffix(s, "\n"), "\n") {
		if l != "" {
			b.WriteString(indent + l)
		}
		b.WriteByte('\n')
	}
}

// quoteYAML returns s as a YAML string in double quotes.
func quoteYAML(s string) string {
	var b strings.Builder
	b.WriteByte('"')
	for _, r := range s {
		switch {
		case r == '"' || r == '\\':
			b.WriteByte('\\')
			b.WriteRune(r)
		case r == '\n':
			b.WriteString(`\n`)
		case r == '\t':
			b.WriteString(`\t`)
		case r > 0xffff && !unicode.IsPrint(r):
			fmt.Fprintf(&b, `\U%08x`, r)
		case !unicode.IsPrint(r):
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.WriteRune(r)
		}
	}
	b.WriteByte('"')
	return b.String()
}
