// Package yamlfile parses the YAML files that people give to fencekv. It adds to the library what
// all of them need: limits, merge keys, and messages that name the line and the cause.
package yamlfile

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"github.com/fencekv/fencekv/internal/text/textfile"
)

// The tags that the parser gives to an empty value and to the name <<.
const (
	NullTag  = "!!null"
	mergeTag = "!!merge"
)

// Parse returns the top node of each document that is not empty, and the mistakes. The documents are
// safe to walk even then: those with an endless or too large expansion are left out. The text comes
// from package textfile.
func Parse(name string, text []byte) (documents []*yaml.Node, mistakes []*textfile.Error) {
	return ParseUpTo(name, text, textfile.MaxEntries, func(int) {})
}

// ParseUpTo is like Parse with another limit for the names and list items. It calls reach with the
// line up to which the parser has read.
func ParseUpTo(name string, text []byte, maxEntries int, reach func(line int)) (documents []*yaml.Node, mistakes []*textfile.Error) {
	if mistake := cmp.Or(textfile.CheckFence(name, text), checkLimits(name, text, maxEntries)); mistake != nil {
		return nil, []*textfile.Error{mistake}
	}
	if i := bytes.IndexFunc(text, needsEscape); i >= 0 {
		r, _ := utf8.DecodeRune(text[i:])
		problem := fmt.Sprintf(`contains %U, which not all programs read as text: write \u%04x in double quotes`, r, r)
		return nil, []*textfile.Error{{File: name, Line: textfile.LineAt(text, i), Text: problem}}
	}
	c := &checker{file: name, anchors: map[*yaml.Node]size{}}
	decoder := yaml.NewDecoder(io.TeeReader(withoutVersion(text), &lineMeter{reach: reach}))
	for {
		var document yaml.Node
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			return documents, c.mistakes
		} else if err != nil {
			return documents, append(c.mistakes, explain(name, text, err))
		}
		top := document.Content[0]
		if c.check(top, 0); c.stopped {
			return nil, c.mistakes
		}
		if top.Tag != NullTag {
			documents = append(documents, top)
		}
	}
}

// lineMeter counts the lines that are written to it.
type lineMeter struct {
	lines int
	reach func(line int)
}

func (m *lineMeter) Write(b []byte) (int, error) {
	m.lines += bytes.Count(b, []byte("\n"))
	m.reach(m.lines)
	return len(b), nil
}

// ParseOne is Parse for a file of settings, which is one mapping. That is empty if the file is.
func ParseOne(name string, text []byte) (*yaml.Node, error) {
	documents, mistakes := Parse(name, FromJSON(text))
	switch {
	case len(mistakes) > 0:
		return nil, mistakes[0]
	case len(documents) == 0:
		return &yaml.Node{Kind: yaml.MappingNode, Tag: "!!map"}, nil
	case len(documents) > 1:
		return nil, &textfile.Error{File: name, Line: documents[1].Line, Text: "is in a second document, but the file can't have more than one. Remove the --- above it"}
	case documents[0].Kind != yaml.MappingNode:
		return nil, &textfile.Error{File: name, Line: documents[0].Line, Text: "must have the form name: value"}
	}
	return documents[0], nil
}

// FromJSON returns text as YAML with the same lines if it is JSON. YAML has other comments, no pairs of
// escapes such as \ud83d\ude00, and needs an escape for some characters.
func FromJSON(text []byte) []byte {
	if plain, mistake := textfile.PlainJSON("", text, textfile.MaxEntries); mistake == nil && json.Valid(plain) {
		return onlyInJSON.ReplaceAllFunc(plain, func(found []byte) []byte {
			var character string
			if len(found) == 2 && found[0] == '\\' || json.Unmarshal(fmt.Appendf(nil, `"%s"`, found), &character) != nil {
				return found
			}
			return fmt.Appendf(nil, `\U%08x`, []rune(character)[0])
		})
	}
	return text
}

// onlyInJSON matches what FromJSON must replace in a string, and an escaped backslash.
var onlyInJSON = regexp.MustCompile(`\\\\|\\u[dD][89abAB]..\\u....|[\x{7f}-\x{9f}\x{2028}\x{2029}\x{fffe}\x{ffff}]`)

// Follow returns the node that n stands for. That is n itself, unless it is an alias.
func Follow(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// Pairs yields the names and values of a mapping from Parse, with aliases followed. The mapping's own
// names hide those that it merges with <<, and an earlier merge hides a later one.
func Pairs(mapping *yaml.Node) iter.Seq2[*yaml.Node, *yaml.Node] {
	return func(yield func(name, value *yaml.Node) bool) {
		yieldPairs(mapping, make(map[string]bool, len(mapping.Content)/2), yield)
	}
}

func yieldPairs(mapping *yaml.Node, seen map[string]bool, yield func(name, value *yaml.Node) bool) bool {
	var merged []*yaml.Node
	for i := 0; i < len(mapping.Content); i += 2 {
		name, value := Follow(mapping.Content[i]), Follow(mapping.Content[i+1])
		if name.Tag == mergeTag {
			merged = mergedBy(value)
		} else if !seen[name.Value] {
			seen[name.Value] = true
			if !yield(name, value) {
				return false
			}
		}
	}
	for _, other := range merged {
		if other = Follow(other); other.Kind == yaml.MappingNode && !yieldPairs(other, seen, yield) {
			return false
		}
	}
	return true
}

// mergedBy returns the nodes that the value of << names.
func mergedBy(value *yaml.Node) []*yaml.Node {
	if value.Kind == yaml.SequenceNode {
		return value.Content
	}
	return []*yaml.Node{value}
}

// versionLine matches the line "%YAML 1.2", up to the start of its document.
var versionLine = regexp.MustCompile(`(?m)^%(YAML[ \t]+1\.2\b.*\n(?:[ \t]*(?:[#%].*)?\n)*---)`)

// withoutVersion turns those lines into comments. The parser can read such files, but refuses the line.
func withoutVersion(text []byte) io.Reader {
	if bytes.Contains(text, []byte("%YAML")) { // other files are spared the pattern and a copy
		text = versionLine.ReplaceAll(text, []byte("#$1"))
	}
	return bytes.NewReader(text)
}

// needsEscape reports whether r must be escaped. Control characters are not allowed in YAML, and the
// others end a line in YAML 1.1, but not in YAML 1.2.
func needsEscape(r rune) bool {
	return unicode.IsControl(r) && r != '\t' && r != '\n' || r == '\u2028' || r == '\u2029' || r == 0xfffe || r == 0xffff
}

// explain turns an error of the parser into the user's words.
func explain(name string, text []byte, err error) *textfile.Error {
	located, ok := errors.AsType[*yaml.LoadError](err)
	if !ok {
		return &textfile.Error{File: name, Text: err.Error()}
	}
	e := &textfile.Error{File: name, Line: located.Mark.Line, Text: located.Message}
	lastLine := textfile.LineAt(text, len(bytes.TrimRight(text, " \t\n")))
	atEnd := e.Line > lastLine
	if located.ContextMsg == "while scanning a quoted scalar" || located.ContextMsg == "while scanning a simple key" {
		e.Line = located.ContextMark.Line // the parser notices a missing quote or colon only later
	}
	e.Line = min(e.Line, lastLine)
	switch { // these messages quote what may be a password
	case strings.HasPrefix(e.Text, "unknown anchor"):
		e.Text = "has a value that begins with *, but names no anchor above it. If it is text, put it in quotes"
	case strings.HasSuffix(e.Text, "in a YAML tag"):
		e.Text = "has a value that begins with !, but is no tag. If it is text, put it in quotes"
	}
	if strings.Contains(e.Text, "mapping values are not allowed") || strings.Contains(e.Text, "expected key") {
		if mistake := checkColonAbove(name, text, e.Line); mistake != nil {
			return mistake
		}
	}
	line := textfile.Line(text, e.Line)
	indent := line[:len(line)-len(strings.TrimLeft(line, " \t-"))]
	switch inFlow := strings.Contains(located.ContextMsg, "flow"); {
	case strings.Contains(e.Text, "max depth"):
		return textfile.TooDeep(name, e.Line)
	case strings.Contains(e.Text, "end of stream"):
		e.Text = "has a quote that is never closed, or the file is cut off"
	case atEnd && inFlow:
		e.Text = "is cut off: the file ends before all its brackets are closed"
	case strings.Contains(indent, "\t") && !inFlow:
		e.Text = "is indented with a tab, but YAML allows only spaces there"
	case textfile.FindInvisible(line) != "":
		e.Text = fmt.Sprintf("has %s, which may be why the line can't be read: %s", textfile.FindInvisible(line), e.Text)
	case located.ContextMsg == "while scanning a simple key" && e.Line == lastLine:
		e.Text = "has no colon and space after its name, or the file is cut off"
	case located.ContextMsg == "while scanning a simple key":
		e.Text = "has no colon and space after its name"
	case strings.Contains(e.Text, "cannot start any token"):
		e.Text = "has a value that begins with a character such as @, % or `. Put the value in quotes"
	}
	return e
}

// checkColonAbove looks for an invisible character after the colon in the last entry above a line. The
// parser takes that entry for the start of a text, and only fails at the next entry.
func checkColonAbove(name string, text []byte, number int) *textfile.Error {
	var above []byte
	current, aboveNumber := 0, 0
	for line := range bytes.Lines(text) {
		if current++; current == number {
			break
		}
		if content := bytes.TrimSpace(line); len(content) > 0 && content[0] != '#' {
			above, aboveNumber = line, current
		}
	}
	_, value, _ := bytes.Cut(above, []byte(":"))
	if r, _ := utf8.DecodeRune(value); textfile.IsInvisible(r) {
		return invisibleAt(name, aboveNumber, r)
	}
	return nil
}
