package cli

import (
	"fmt"
	"strings"
)

// HeldNotes has warnings that are printed only after a write has succeeded. A script with -o json must find
// nothing but the refusal on stderr if the write fails.
type HeldNotes struct{ text strings.Builder }

// Hold returns the App to print such warnings with. For people, that is a itself.
func (h *HeldNotes) Hold(a *App) *App {
	if a.Flags.Output != AsJSON || CanAsk(a) {
		return a
	}
	holding := *a
	holding.Stderr = &h.text
	return &holding
}

// Print prints the warnings that were held.
func (h *HeldNotes) Print(a *App) {
	fmt.Fprint(a.Stderr, h.text.String())
	h.text.Reset()
}
