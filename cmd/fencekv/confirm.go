package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
)

var errDeclined = errors.New("nothing was changed")

// confirm says on stderr what a command is about to do, and returns nil if the user agrees. On a
// terminal it asks the question. A script agrees with --yes. The effect consists of whole sentences,
// and is empty if the command has shown it already.
func confirm(ctx context.Context, a *app, effect, question string) error {
	if effect != "" {
		fmt.Fprintln(a.stderr, a.screenOf(a.stderr).wrap(effect))
	}
	if a.flags.yes {
		return nil
	}
	screen := a.screenOf(a.stderr)
	if !screen.isTerminal() || !a.screenOf(a.stdin).isTerminal() {
		return errors.New("nothing was changed, because there is no terminal to ask on\nTo go ahead, add --yes.")
	}
	fmt.Fprint(a.stderr, screen.paint(bold, question), " [y/N] ")
	answers := make(chan string, 1)
	go func() { answers <- readAnswer(a.stdin) }() // a read cannot be interrupted, but Ctrl-C must work
	select {
	case answer := <-answers:
		a.progress.answered()
		if answer == "y" || answer == "yes" {
			return nil
		}
	case <-ctx.Done():
		fmt.Fprintln(a.stderr)
	}
	return errDeclined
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
