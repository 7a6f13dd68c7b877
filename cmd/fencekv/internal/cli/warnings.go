package cli

import (
	"strings"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
)

// ShowWarnings prints the warnings in the response to a write. Text has one on each line.
func (a *App) ShowWarnings(text string) {
	for line := range strings.Lines(text) {
		Notef(a, "fencekv: warning: %s\n", term.Printable(strings.TrimSuffix(line, "\n")))
	}
}
