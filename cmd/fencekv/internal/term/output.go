package term

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/jedib0t/go-pretty/v6/text"

	"github.com/fencekv/fencekv/fsm"
)

// Sheet is an answer as a table for people. Without a head, each row has a name and a value, and
// rows without a value are left out.
//
// A pipe gets the whole table without colours. If it is too wide for a terminal, print tries these
// steps in turn. None of them cuts a word, because people copy keys, tokens and IDs.
//
//  1. Leave out empty columns, and then the optional ones.
//  2. Wrap the last column.
//  3. Print each row as a block of names and values.
type Sheet struct {
	Head     []string
	Rows     [][]string
	Optional []string          // heads of the columns that may be left out, the least useful first
	colours  map[string]Colour // for cells with exactly this text
}

const (
	columnGap      = 2
	narrowestProse = 20     // text that is wrapped to fewer columns is hard to read
	writeSize      = 60_000 // bytes at a time, because a list can have a million rows
)

// Print writes the sheet. It fits the terminal if w is the stdout or stderr of the app.
func (s Sheet) Print(w io.Writer) error {
	var on Screen
	if o, ok := w.(*outlet); ok {
		on = o.screen
	}
	return s.write(w, on)
}

func (s Sheet) Render(on Screen) string {
	var all strings.Builder
	_ = s.write(&all, on) // a builder never fails
	return all.String()
}

func (s Sheet) write(w io.Writer, on Screen) error {
	all := s.columns()
	if len(all) == 0 {
		return nil
	}
	if !on.IsTerminal() || s.Head == nil || widthOf(all) <= on.Columns {
		return s.table(w, on, all)
	}
	kept := slices.DeleteFunc(all, func(c column) bool { return len(c) > 1 && c[1:].width() == 0 })
	for _, head := range s.Optional {
		if widthOf(kept) > on.Columns {
			kept = slices.DeleteFunc(kept, func(c column) bool { return strings.EqualFold(c[0], head) })
		}
	}
	if last := len(kept) - 1; last >= 0 {
		longestWord := column(strings.Fields(strings.Join(kept[last], " "))).width()
		needed := min(kept[last].width(), max(longestWord, narrowestProse))
		if widthOf(kept[:last])+columnGap+needed <= on.Columns {
			return s.table(w, on, kept)
		}
	}
	_, err := io.WriteString(w, s.blocks(on))
	return err
}

// column holds printable cells from top to bottom, including the head.
type column []string

func (c column) width() (n int) {
	for _, cell := range c {
		n = max(n, TextWidth(cell))
	}
	return n
}

func widthOf(columns []column) int {
	n := -columnGap
	for _, c := range columns {
		n += columnGap + c.width()
	}
	return n
}

func (s Sheet) columns() []column {
	var all []column
	for _, head := range s.Head {
		all = append(all, append(make(column, 0, 1+len(s.Rows)), strings.ToUpper(head)))
	}
	for _, row := range s.Rows {
		if s.Head == nil && row[1] == "" {
			continue
		}
		if all == nil {
			all = make([]column, len(row))
		}
		if len(row) < len(all) {
			row = slices.Concat(row, make([]string, len(all)))
		}
		for i := range all {
			all[i] = append(all[i], Printable(row[i]))
		}
	}
	return all
}

// table aligns the columns and wraps the last one. It writes whole lines, because an outlet must see whole
// characters and colours.
func (s Sheet) table(w io.Writer, on Screen, columns []column) error {
	last, indent := len(columns)-1, 0
	widths := make([]int, last)
	for i := range widths {
		widths[i] = columns[i].width() + columnGap
		indent += widths[i]
	}
	var lines []byte
	for row, lastCell := range columns[last] {
		if len(lines) >= writeSize {
			if _, err := w.Write(lines); err != nil {
				return err
			}
			lines = lines[:0]
		}
		tintOf := func(cell string) Colour {
			if s.Head != nil && row == 0 {
				return Bold
			}
			return s.colours[cell]
		}
		for i, width := range widths {
			cell := columns[i][row]
			lines = append(lines, on.Paint(tintOf(cell), cell)...)
			lines = append(lines, strings.Repeat(" ", width-TextWidth(cell))...)
		}
		lines = append(lines, on.Paint(tintOf(lastCell), on.WrapAt(indent, lastCell))...)
		lines = append(bytes.TrimRight(lines, " "), '\n')
	}
	_, err := w.Write(lines)
	return err
}

func (s Sheet) blocks(on Screen) string {
	var blocks []string
	for _, row := range s.Rows {
		block := Sheet{colours: s.colours}
		for i, cell := range row[:min(len(row), len(s.Head))] {
			block.Rows = append(block.Rows, []string{s.Head[i], cell})
		}
		blocks = append(blocks, block.Render(on))
	}
	return strings.Join(blocks, "\n")
}

// Wrap fits lines of prose to the screen. A command gets a line of its own and continues after a backslash,
// so that it still works when it is pasted.
func (s Screen) Wrap(prose string) string {
	lines := strings.Split(prose, "\n")
	for i, line := range lines {
		if !s.IsTerminal() || TextWidth(line) <= s.Columns {
			continue
		}
		words := strings.TrimLeft(line, " ")
		indent := line[:len(line)-len(words)]
		switch lead, command := cutCommand(words); {
		case command == nil:
			lines[i] = indent + s.WrapAt(len(indent), words)
		case lead == "":
			lines[i] = s.wrapCommand(indent, command)
		default:
			lines[i] = indent + s.WrapAt(len(indent), lead) + "\n" + s.wrapCommand(indent+"  ", command)
		}
	}
	return strings.Join(lines, "\n")
}

// WrapAt breaks a line that starts in column indent at its spaces, and indents the new lines as far.
// A word that is too long for that moves to the left, but stays whole.
func (s Screen) WrapAt(indent int, line string) string {
	if !s.IsTerminal() {
		return line
	}
	return s.fill(indent, strings.Split(line, " "))
}

func (s Screen) fill(indent int, words []string) string {
	var b strings.Builder
	at, space := indent, ""
	for _, word := range words {
		width := TextWidth(word)
		if at > 0 && at+len(space)+width > s.Columns {
			at, space = max(0, min(indent, s.Columns-width)), ""
			b.WriteString("\n" + strings.Repeat(" ", at))
		}
		b.WriteString(space + word)
		at, space = at+len(space)+width, " "
	}
	return b.String()
}

// TextWidth returns how many columns of a terminal s takes.
func TextWidth(s string) int {
	if isPlainASCII(s) {
		return len(s)
	}
	return text.StringWidthWithoutEscSequences(s)
}

// isPlainASCII reports whether each byte of s is a visible character or a space. That shortcut is for long lists,
// see make bench NAME=commands.
func isPlainASCII(s string) bool {
	for i := range len(s) {
		if s[i] < ' ' || s[i] > '~' {
			return false
		}
	}
	return true
}

// Printable returns s. It quotes s if it has control characters, which could send commands to the
// terminal.
func Printable(s string) string {
	if isPlainASCII(strings.TrimSuffix(s, ellipsis)) {
		return s
	}
	if utf8.ValidString(s) && !HasUnseen(s, unicode.IsPrint) {
		return s
	}
	return strconv.Quote(s)
}

// Number returns n as text. For 0 it returns an empty string, because 0 means that there is no
// value.
func Number[N int | int64 | uint64](n N) string {
	if n == 0 {
		return ""
	}
	if n < 0 {
		return strconv.FormatInt(int64(n), 10)
	}
	return strconv.FormatUint(uint64(n), 10)
}

// Duration returns milliseconds as text, or an empty string for 0.
func Duration(ms int64) string {
	if ms == 0 {
		return ""
	}
	if fsm.IsEndless(ms) {
		return "no end"
	}
	return (time.Duration(ms) * time.Millisecond).String()
}

// Mark returns word if b is true, and an empty string otherwise.
func Mark(b bool, word string) string {
	if b {
		return word
	}
	return ""
}

// ShownTime returns a time without its fractions. The zero time stands for one that never comes.
func ShownTime(t time.Time) string {
	if t.IsZero() {
		return "revoked"
	}
	return t.UTC().Format(time.DateTime) + " UTC"
}

// CountOf returns "1 key" or "2 keys".
func CountOf(n int, noun string) string {
	return fmt.Sprintf("%d %s%s", n, noun, Mark(n != 1, "s"))
}

// ellipsis ends a value that is shortened.
const ellipsis = "…"

// ShortValue returns a value for a table. It is quoted, and shortened if it is long.
func ShortValue(data []byte) string {
	const most = 60
	quoted := make([]byte, 0, 5*most) // stays on the stack
	quoted = appendQuote(quoted, string(data[:min(len(data), most)]))
	if len(data) > most {
		quoted = append(quoted, ellipsis...)
	}
	return string(quoted)
}

// appendQuote is strconv.AppendQuote, but keeps the joiners of a text that needs no other escape.
func appendQuote(to []byte, s string) []byte {
	needsNoEscape := func(r rune) bool { return unicode.IsPrint(r) && r != '"' && r != '\\' && r != utf8.RuneError }
	if HasUnseen(s, needsNoEscape) {
		return strconv.AppendQuote(to, s)
	}
	return append(append(append(to, '"'), s...), '"')
}
