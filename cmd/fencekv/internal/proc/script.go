package proc

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os/exec"
	"strings"
	"time"
)

// exitSyntax is the exit code of a shell that can't parse its script.
const exitSyntax = 2

// syntaxTimeout limits the wait for a shell that only parses.
const syntaxTimeout = 5 * time.Second

// CheckScript uses no keeper, which would delay the start of the service.
func (local) CheckScript(script string) error {
	// A shell runs each line before it parses the next. So a script may exit, or change the syntax, before a mistake.
	if strings.Contains(strings.TrimSpace(script), "\n") {
		script = ":"
	}
	ctx, cancel := context.WithTimeout(context.Background(), syntaxTimeout)
	defer cancel()
	_, err := exec.CommandContext(ctx, Shell(script).Path, "-n", "-c", script).Output()
	if failed, ok := errors.AsType[*exec.ExitError](err); ok && failed.ExitCode() == exitSyntax {
		first, _, _ := strings.Cut(string(failed.Stderr), "\n") // bash goes on to quote the script
		return fmt.Errorf("it has a syntax error: %s", first)
	}
	if failed, ok := errors.AsType[*fs.PathError](err); ok && failed.Op == "fork/exec" && errors.Is(err, fs.ErrNotExist) {
		return errors.New("it is a command, and there is no sh to run it")
	}
	return nil // other failures may pass
}

// LacksProgram reports whether err is the exit code of a shell that can't find or start a program.
func LacksProgram(err error) bool {
	return errors.Is(err, exitError(exitNoCommand)) || errors.Is(err, exitError(exitCannotRun))
}
