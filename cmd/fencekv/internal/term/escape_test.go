package term

import (
	"io"
	"strings"
	"testing"
)

// If this fails, a long table loses rows, or breaks a character or a colour where one write ends.
func TestLongTableReachesTheTerminalWhole(t *testing.T) {
	const rows = writeSize / 4
	sheet := Sheet{Head: []string{"key", "value"}, colours: map[string]Colour{"한": Red}}
	for range rows {
		sheet.Rows = append(sheet.Rows, []string{"한", "\x1b" + ellipsis}, []string{"", ""})
	}
	var terminal strings.Builder
	err := sheet.Print(&outlet{to: &terminal, screen: Screen{Columns: 80, colours: true, seal: newSeal()}, write: io.Writer.Write})
	_, got, _ := strings.Cut(terminal.String(), "\n")
	if want := strings.Repeat("\x1b[31m한\x1b[0m   \"\\x1b…\"\n\n", rows); got != want || err != nil {
		t.Errorf("got %d bytes that begin with %.60q (%v), want %d that begin with %.60q", len(got), got, err, len(want), want)
	}
}

// If this fails, whoever can write a key can retitle, recolour or rewrite the reader's terminal.
func TestOnlyOwnColoursReachTheTerminal(t *testing.T) {
	screen := Screen{Columns: 80, colours: true, seal: newSeal()}
	for output, want := range map[string]string{
		"a\tü\r\n한\n":                   "a\tü\r\n한\n",
		"\x1b]0;title\a":                `\u001b]0;title\u0007`,
		"\x1b[31mred":                   `\u001b[31mred`,
		"no\ryes\b\x7f\u009b\u202e\x9b": `no\u000dyes\u0008\u007f\u009b\u202e\x9b`,
		screen.Paint(Red, "\x1b[0m!"):   "\x1b[31m" + `\u001b[0m!` + "\x1b[0m",
	} {
		var terminal, pipe strings.Builder
		n, err := (&outlet{to: &terminal, screen: screen, write: io.Writer.Write}).Write([]byte(output))
		if terminal.String() != want || n != len(output) || err != nil {
			t.Errorf("%q was shown as %q (%d, %v), want %q", output, &terminal, n, err, want)
		}
		if _, err := (&outlet{to: &pipe, write: io.Writer.Write}).Write([]byte(output)); pipe.String() != output || err != nil {
			t.Errorf("a pipe got %q (%v), want %q", &pipe, err, output)
		}
	}
	if got := TextWidth(screen.Paint(Red, "abc")); got != 3 {
		t.Errorf("three painted letters have the width %d", got)
	}
}
