package term

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/jedib0t/go-pretty/v6/text"
	"github.com/rogpeppe/go-internal/diff"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// DiffText shows changes as a pull request does: a heading for each key, then the lines that go and
// the lines that come. It never shortens a text, because a reviewer must see every change.
type DiffText struct {
	strings.Builder
	Screen Screen
}

var diffColours = map[byte]Colour{'+': Green, '-': Red, '@': cyan, '\\': Faint}

// Change writes the change of one key. The heading has the positions of the two values, which are
// versions or places in a file.
func (d *DiffText) Change(key string, c tree.Change) {
	sides := c.Have.Position + Mark(c.Kind == tree.Update, " -> ") + c.Want.Position
	d.Line(Bold, "", fmt.Sprintf("%s %s (%s)", c.Kind, Printable(key), Printable(sides)))
	if have, want := c.Have.ContentType, c.Want.ContentType; have != want {
		if have != "" {
			d.Line(Red, "-", "(content type "+Printable(have)+")")
		}
		if want != "" {
			d.Line(Green, "+", "(content type "+Printable(want)+")")
		}
	}
	have, want := comparedTexts(c)
	needsLineNumbers := c.Kind == tree.Update && strings.Count(have+want, "\n") > 2
	for i, line := range strings.Split(string(diff.Diff("", []byte(have), "", []byte(want))), "\n") {
		if isFileName := i < 3; isFileName || line == "" || line[0] == '@' && !needsLineNumbers {
			continue
		}
		d.Line(diffColours[line[0]], line[:1], printableLine(line[1:]))
	}
}

// Line writes content after a sign. On a terminal, a long line continues after the sign and "…".
func (d *DiffText) Line(c Colour, sign, content string) {
	row := sign
	if d.Screen.IsTerminal() {
		width := len(sign)
		for _, r := range strings.ReplaceAll(content, "\t", "    ") {
			if width+text.RuneWidth(r) > d.Screen.Columns {
				d.WriteString(d.Screen.Paint(c, row) + "\n")
				row, width = sign+"…", len(sign)+1
			}
			row, width = row+string(r), width+text.RuneWidth(r)
		}
	} else {
		row += content
	}
	d.WriteString(d.Screen.Paint(c, row) + "\n")
}

// longJSON is the size in bytes above which one line of JSON is hard to compare by eye.
const longJSON = 72

// comparedTexts returns the two sides of a change as lines. A side that does not exist has none.
func comparedTexts(c tree.Change) (have, want string) {
	have, want = valueText(c.Have.Data), valueText(c.Want.Data)
	if max(len(have), len(want)) > longJSON {
		// If only the spacing differs, indenting would hide the change.
		if h, w := indentJSON(have, c.Have.ContentType), indentJSON(want, c.Want.ContentType); h != w {
			have, want = h, w
		}
	}
	switch {
	case c.Kind == tree.Add:
		return "", strings.TrimSuffix(want, "\n") + "\n"
	case c.Kind == tree.Delete:
		return strings.TrimSuffix(have, "\n") + "\n", ""
	case !strings.HasSuffix(have, "\n") && !strings.HasSuffix(want, "\n"):
		return have + "\n", want + "\n" // mention a missing newline only if it is a difference
	}
	return have, want
}

func valueText(data []byte) string {
	if utf8.Valid(data) {
		return string(data)
	}
	sum := sha256.Sum256(data)
	return fmt.Sprintf("(binary, %d bytes, SHA-256 %x…)", len(data), sum[:8])
}

// indentJSON spreads one line of JSON over several. It returns other values as they are.
func indentJSON(value, contentType string) string {
	var b bytes.Buffer
	if contentType != wire.TypeJSON || strings.Contains(strings.TrimSpace(value), "\n") ||
		!json.Valid([]byte(value)) || isDeepJSON(value) || json.Indent(&b, []byte(value), "", "  ") != nil {
		return value
	}
	return b.String()
}

// isDeepJSON reports whether value is nested too deeply to indent. Kilobytes could become gigabytes.
// A few deep places in a long value do no harm, and Terraform states often have them.
func isDeepJSON(value string) bool {
	const indentsPerByte = 8
	decoder := json.NewDecoder(strings.NewReader(value))
	decoder.UseNumber() // otherwise a huge number would end the search
	for depth, indents := 0, 0; indents <= indentsPerByte*len(value); indents += depth {
		token, err := decoder.Token()
		if err != nil {
			return false
		}
		switch token {
		case json.Delim('['), json.Delim('{'):
			depth++
		case json.Delim(']'), json.Delim('}'):
			depth--
		}
	}
	return true
}

// printableLine quotes a line that has control characters other than tabs, or space at its end.
func printableLine(line string) string {
	if spaced := strings.ReplaceAll(line, "\t", " "); Printable(spaced) != spaced || strings.HasSuffix(spaced, " ") {
		return strconv.Quote(line)
	}
	return line
}
