package cli

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
)

// Show prints an answer. With -o json it prints what the server sent. Otherwise it decodes the
// answer into body and prints the sheet that view returns.
func (a *App) Show(answered []byte, body any, view func() term.Sheet) error {
	if a.Flags.Output == AsJSON {
		_, err := fmt.Fprintf(a.Stdout, "%s\n", strings.TrimRight(string(answered), "\n"))
		return err
	}
	if err := json.Unmarshal(answered, body); err != nil {
		return fmt.Errorf("read answer: %w", err)
	}
	return view().Print(a.Stdout)
}

// ShowAs is like show for a body that does not come from the server.
func (a *App) ShowAs(body any, view func() term.Sheet) error {
	if a.Flags.Output != AsJSON {
		return view().Print(a.Stdout)
	}
	return json.NewEncoder(a.Stdout).Encode(body)
}

// ShowResult is Show for the result of a typed call. Like a node, it doesn't escape HTML in JSON.
func (a *App) ShowResult(result any, view func() term.Sheet) error {
	if a.Flags.Output != AsJSON {
		return view().Print(a.Stdout)
	}
	encoder := json.NewEncoder(a.Stdout)
	encoder.SetEscapeHTML(false)
	return encoder.Encode(result)
}

// Notef prints a remark on stderr, wrapped to the terminal.
func Notef(a *App, format string, args ...any) {
	fmt.Fprint(a.Stderr, a.ScreenOf(a.Stderr).Wrap(fmt.Sprintf(format, args...)))
}

// ScreenOf returns the terminal behind stdin, stdout or stderr.
func (a *App) ScreenOf(stream any) term.Screen { return term.ScreenOf(stream, a.Env) }
