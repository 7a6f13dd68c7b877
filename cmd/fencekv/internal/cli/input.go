package cli

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// InputName returns the name of a file for messages. The path - stands for standard input.
func InputName(path string) string {
	if path == "-" {
		return textfile.Stdin
	}
	return path
}

// OpenInput opens a file, or standard input for the path -, and shows with label how much has been read.
// The caller must call done.
func OpenInput(a *App, path, label string) (r io.Reader, done func(), err error) {
	if path == "-" {
		if a.ScreenOf(a.Stdin).IsTerminal() {
			return nil, nil, errors.New("standard input is a terminal\nName a file, or pipe one into the command")
		}
		meter, hide := a.Progress.ShowBytes(label)
		return meter.Count(a.Stdin, 0), hide, nil
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, nil, err
	}
	r, hide := a.Progress.ShowFile(label, file)
	return r, func() { hide(); file.Close() }, nil
}

// DefineAllowEmpty defines the flag that lets a command store empty input.
func DefineAllowEmpty(cmd *cobra.Command) {
	cmd.Flags().Bool("allow-empty", false, "accept an empty file or empty standard input")
}

// RefuseEmptyInput returns the refusal of an empty file, or nil with the flag of DefineAllowEmpty. A command
// can't see that the program before a pipe has failed.
func RefuseEmptyInput(cmd *cobra.Command, path string) error {
	if isOn(cmd, "allow-empty") {
		return nil
	}
	return fmt.Errorf("%s is empty. Nothing was changed\nCheck the program that should have written it. If it is rightly empty, add --allow-empty.",
		term.Printable(InputName(path)))
}
