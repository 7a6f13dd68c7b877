package main

import (
	"encoding/json"
	"fmt"
	"strings"
)

// show prints an answer. With -o json it prints what the server sent. Otherwise it decodes the
// answer into body and prints the sheet that view returns.
func (a *app) show(answered []byte, body any, view func() sheet) error {
	if a.flags.output == asJSON {
		_, err := fmt.Fprintf(a.stdout, "%s\n", strings.TrimRight(string(answered), "\n"))
		return err
	}
	if err := json.Unmarshal(answered, body); err != nil {
		return fmt.Errorf("read answer: %w", err)
	}
	return view().print(a.stdout)
}

// showAs is like show for a body that does not come from the server.
func (a *app) showAs(body any, view func() sheet) error {
	if a.flags.output != asJSON {
		return view().print(a.stdout)
	}
	return json.NewEncoder(a.stdout).Encode(body)
}

// notef prints a remark on stderr, wrapped to the terminal.
func notef(a *app, format string, args ...any) {
	fmt.Fprint(a.stderr, a.screenOf(a.stderr).wrap(fmt.Sprintf(format, args...)))
}

// screenOf returns the terminal behind stdin, stdout or stderr.
func (a *app) screenOf(stream any) screen { return screenOf(stream, a.env) }
