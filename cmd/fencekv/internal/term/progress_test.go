package term

import (
	"io"
	"strings"
	"testing"
)

// If this fails, a transfer that is tried again seems to be larger than its file.
func TestMeterCountsOneTry(t *testing.T) {
	var m meter
	for range 2 {
		if _, err := io.Copy(io.Discard, m.Count(strings.NewReader(strings.Repeat("x", 3e5)), 2e6)); err != nil {
			t.Fatal(err)
		}
	}
	if got, want := m.String(), "0.3 of 2.0 MB"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// If this fails, output lands behind the progress line, or the line overwrites a question.
func TestOutputErasesProgress(t *testing.T) {
	var tty strings.Builder
	p := &Progress{to: &tty, drawn: true}
	if _, err := io.WriteString(&outlet{to: &tty, screen: Screen{Columns: 80}, progress: p, write: io.Writer.Write}, "Sure? "); err != nil {
		t.Fatal(err)
	}
	if got, want := tty.String(), eraseLine+"Sure? "; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if !p.midLine {
		t.Error("the question may be overwritten")
	}
}
