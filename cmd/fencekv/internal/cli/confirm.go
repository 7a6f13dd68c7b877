package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
)

var errDeclined = errors.New("nothing was changed")

// Confirm says on stderr what a command is about to do, and returns nil if the user agrees. On a
// terminal it asks the question. A script agrees with --yes. The effect consists of whole sentences,
// and is empty if the command has shown it already.
func Confirm(ctx context.Context, a *App, effect, question string) error {
	if effect != "" {
		fmt.Fprintln(a.Stderr, a.ScreenOf(a.Stderr).Wrap(effect))
	}
	if a.Flags.Yes {
		return nil
	}
	screen := a.ScreenOf(a.Stderr)
	if !CanAsk(a) {
		return errors.New("nothing was changed, because there is no terminal to ask on\nTo go ahead, add --yes.")
	}
	fmt.Fprint(a.Stderr, screen.Paint(term.Bold, question), " [y/N] ")
	answers := make(chan string, 1)
	go func() { answers <- readAnswer(a.Stdin) }() // a read cannot be interrupted, but Ctrl-C must work
	select {
	case answer := <-answers:
		a.Progress.Answered()
		if answer == "y" || answer == "yes" {
			return nil
		}
	case <-ctx.Done():
		fmt.Fprintln(a.Stderr)
	}
	return errDeclined
}

// CanAsk reports whether there is a terminal for the question of Confirm.
func CanAsk(a *App) bool {
	return a.ScreenOf(a.Stderr).IsTerminal() && a.ScreenOf(a.Stdin).IsTerminal()
}

// readAnswer reads one line and not a byte more, because the command may need the rest of its input.
func readAnswer(in io.Reader) string {
	var line []byte
	for next := make([]byte, 1); ; line = append(line, next[0]) {
		if _, err := io.ReadFull(in, next); err != nil {
			return ""
		}
		if next[0] == '\n' {
			return strings.ToLower(strings.TrimSpace(string(line)))
		}
	}
}
