package main

import (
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

// sheet is an answer as a table for people. Without a head, each row has a name and a value, and
// rows without a value are left out.
//
// A pipe gets the whole table without colours. If it is too wide for a terminal, print tries these
// steps in turn. None of them cuts a word, because people copy keys, tokens and IDs.
//
//  1. Leave out empty columns, and then the optional ones.
//  2. Wrap the last column.
//  3. Print each row as a block of names and values.
type sheet struct {
	head     []string
	rows     [][]string
	optional []string          // heads of the columns that may be left out, the least useful first
	colours  map[string]colour // for cells with exactly this text
}

const (
	columnGap      = 2
	narrowestProse = 20 // text that is wrapped to fewer columns is hard to read
)

// print writes the sheet. It fits the terminal if w is the stdout or stderr of the app.
func (s sheet) print(w io.Writer) error {
	var on screen
	if o, ok := w.(*outlet); ok {
		on = o.screen
	}
	_, err := io.WriteString(w, s.render(on))
	return err
}

func (s sheet) render(on screen) string {
	all := s.columns()
	if len(all) == 0 {
		return ""
	}
	if !on.isTerminal() || s.head == nil || widthOf(all) <= on.columns {
		return s.table(on, all)
	}
	kept := slices.DeleteFunc(all, func(c column) bool { return len(c) > 1 && c[1:].width() == 0 })
	for _, head := range s.optional {
		if widthOf(kept) > on.columns {
			kept = slices.DeleteFunc(kept, func(c column) bool { return strings.EqualFold(c[0], head) })
		}
	}
	if last := len(kept) - 1; last >= 0 {
		longestWord := column(strings.Fields(strings.Join(kept[last], " "))).width()
		needed := min(kept[last].width(), max(longestWord, narrowestProse))
		if widthOf(kept[:last])+columnGap+needed <= on.columns {
			return s.table(on, kept)
		}
	}
	return s.blocks(on)
}

// column holds printable cells from top to bottom, including the head.
type column []string

func (c column) width() (n int) {
	for _, cell := range c {
		n = max(n, textWidth(cell))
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

func (s sheet) columns() []column {
	var all []column
	for _, head := range s.head {
		all = append(all, column{strings.ToUpper(head)})
	}
	for _, row := range s.rows {
		if s.head == nil && row[1] == "" {
			continue
		}
		if all == nil {
			all = make([]column, len(row))
		}
		row = slices.Concat(row, make([]string, len(all))) // a row may be short
		for i := range all {
			all[i] = append(all[i], printable(row[i]))
		}
	}
	return all
}

// table aligns the columns and wraps the last one.
func (s sheet) table(on screen, columns []column) string {
	lines := make([]string, len(columns[0]))
	indent := 0
	for i, c := range columns {
		width := c.width() + columnGap
		for row, cell := range c {
			tint := s.colours[cell]
			if s.head != nil && row == 0 {
				tint = bold
			}
			if i < len(columns)-1 {
				lines[row] += on.paint(tint, cell) + strings.Repeat(" ", width-textWidth(cell))
			} else {
				lines[row] = strings.TrimRight(lines[row]+on.paint(tint, on.wrapAt(indent, cell)), " ")
			}
		}
		indent += width
	}
	return strings.Join(lines, "\n") + "\n"
}

func (s sheet) blocks(on screen) string {
	var blocks []string
	for _, row := range s.rows {
		block := sheet{colours: s.colours}
		for i, cell := range row[:min(len(row), len(s.head))] {
			block.rows = append(block.rows, []string{s.head[i], cell})
		}
		blocks = append(blocks, block.render(on))
	}
	return strings.Join(blocks, "\n")
}

// wrap fits lines of prose to the screen. A line that is a command continues after a backslash, so
// that it still works when it is pasted.
func (s screen) wrap(prose string) string {
	lines := strings.Split(prose, "\n")
	for i, line := range lines {
		if !s.isTerminal() || textWidth(line) <= s.columns {
			continue
		}
		words := strings.TrimLeft(line, " ")
		indent := len(line) - len(words)
		if strings.HasPrefix(words, "fencekv ") {
			words = strings.ReplaceAll(screen{columns: s.columns - 2}.wrapAt(indent, words), "\n", " \\\n")
		} else {
			words = s.wrapAt(indent, words)
		}
		lines[i] = line[:indent] + words
	}
	return strings.Join(lines, "\n")
}

// wrapAt breaks a line that starts in column indent at its spaces, and indents the new lines as far.
// A word that is too long for that moves to the left, but stays whole.
func (s screen) wrapAt(indent int, line string) string {
	if !s.isTerminal() {
		return line
	}
	var b strings.Builder
	at, space := indent, ""
	for word := range strings.SplitSeq(line, " ") {
		width := textWidth(word)
		if at > 0 && at+len(space)+width > s.columns {
			at, space = max(0, min(indent, s.columns-width)), ""
			b.WriteString("\n" + strings.Repeat(" ", at))
		}
		b.WriteString(space + word)
		at, space = at+len(space)+width, " "
	}
	return b.String()
}

// textWidth returns how many columns of a terminal s takes.
func textWidth(s string) int { return text.StringWidthWithoutEscSequences(s) }

// printable returns s. It quotes s if it has control characters, which could send commands to the
// terminal.
func printable(s string) string {
	if utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return s
	}
	return strconv.Quote(s)
}

// number returns n as text. For 0 it returns an empty string, because 0 means that there is no
// value.
func number[N int | int64 | uint64](n N) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprint(n)
}

// duration returns milliseconds as text, or an empty string for 0.
func duration(ms int64) string {
	if ms == 0 {
		return ""
	}
	if fsm.IsEndless(ms) {
		return "no end"
	}
	return (time.Duration(ms) * time.Millisecond).String()
}

// mark returns word if b is true, and an empty string otherwise.
func mark(b bool, word string) string {
	if b {
		return word
	}
	return ""
}

// shownTime returns a time without its fractions. The zero time stands for one that never comes.
func shownTime(t time.Time) string {
	if t.IsZero() {
		return "revoked"
	}
	return t.UTC().Format(time.DateTime) + " UTC"
}
