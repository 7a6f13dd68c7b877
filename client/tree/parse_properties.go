package tree

import (
	"bytes"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/magiconair/properties"

	"github.com/fencekv/fencekv/internal/text/lazy"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// propertiesSpace has the characters that Java skips at the start of a line.
const propertiesSpace = " \t\f"

// parseProperties reads a Java .properties file. It gives the library one entry at a time, because
// that knows no lines, and keeps only the last of two entries with the same name.
func (p *parser) parseProperties(text []byte) {
	if !p.checkLines(text, "#!") {
		return
	}
	var entry []byte
	number, first := 0, 0 // the current line, and the first one of the entry
	for line := range bytes.Lines(text) {
		number++
		line = bytes.TrimLeft(bytes.TrimSuffix(line, []byte("\n")), propertiesSpace)
		if len(entry) == 0 {
			if len(line) == 0 || line[0] == '#' || line[0] == '!' {
				continue
			}
			first = number
		}
		entry = append(entry, line...)
		if backslashes := len(line) - len(bytes.TrimRight(line, `\`)); backslashes%2 == 1 {
			entry = entry[:len(entry)-1]
			continue
		}
		if p.addProperty(first, string(entry)); p.stopped {
			return
		}
		entry = entry[:0]
	}
	if len(entry) > 0 { // the last line ends in a backslash, which Java drops
		p.addProperty(first, string(entry))
	}
}

func (p *parser) addProperty(line int, entry string) {
	joined, whole := joinSurrogates(entry)
	if !whole {
		p.fail(line, `has a \u escape that is only half of a character`)
		return
	}
	loader := properties.Loader{Encoding: properties.UTF8, DisableExpansion: true}
	read, err := loader.LoadBytes([]byte(joined + "\n"))
	if err != nil && !strings.ContainsAny(entry[:1], "=:") {
		p.fail(line, `has \u without four hexadecimal digits. Write a backslash as \\`)
		return
	}
	if err != nil || read.Len() != 1 {
		p.fail(line, "a name is empty")
		return
	}
	name := read.Keys()[0]
	if invisible := textfile.InvisibleEdge(name); invisible != "" && strings.Contains(entry, name) { // it is not escaped
		p.fail(line, "the name has %s. Delete it", invisible)
		return
	}
	value, _ := read.Get(name)
	p.add(line, name, Value{Data: []byte(value)})
}

// propertiesEscape matches an escape, or two that are the halves of one character.
var propertiesEscape = lazy.Regexp(`\\u[dD][89abAB][[:xdigit:]]{2}\\u[dD][c-fC-F][[:xdigit:]]{2}|\\u[dD][89a-fA-F][[:xdigit:]]{2}|\\.`)

// joinSurrogates replaces pairs such as \ud83d\ude42 by their character, which the library would lose.
func joinSurrogates(entry string) (joined string, whole bool) {
	whole = true
	joined = propertiesEscape().ReplaceAllStringFunc(entry, func(escape string) string {
		if len(escape) <= 1+utf8.UTFMax {
			return escape
		}
		high, _ := strconv.ParseUint(escape[2:6], 16, 16) // they are digits
		low, _ := strconv.ParseUint(escape[len(escape)-4:], 16, 16)
		r := utf16.DecodeRune(rune(high), rune(low))
		whole = whole && r != utf8.RuneError
		return string(r)
	})
	return joined, whole
}

// checkLines reports whether a file with an entry in each line is within the limit. Lines
// that begin with one of the characters in comment don't count.
func (p *parser) checkLines(text []byte, comment string) bool {
	entries := 0
	for line := range bytes.Lines(text) {
		if line = bytes.TrimSpace(line); len(line) > 0 && strings.IndexByte(comment, line[0]) < 0 {
			entries++
		}
		if entries > p.limits.entries {
			p.stop(textfile.TooMany(p.file))
			return false
		}
	}
	return true
}
