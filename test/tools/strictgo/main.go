// Command strictgo is the go command for CI, which calls make with GO=bin/strictgo. It differs in one
// way: go test fails if a test skips, unless skips.txt lists that test with that message. It also appends the
// times of slow tests to the file that FENCEKV_TEST_TIMES names.
package main

import (
	"cmp"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
)

//go:embed skips.txt
var allowedSkips string

func main() {
	err := run(os.Args[1:], allowedSkips, os.Stdout)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		os.Exit(exit.ExitCode()) // go has said why
	} else if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// run runs the go command. list is the text of skips.txt.
func run(args []string, list string, out io.Writer) error {
	cmd := exec.Command("go", args...)
	cmd.Stdin, cmd.Stderr = os.Stdin, os.Stderr
	if len(args) == 0 || args[0] != "test" {
		cmd.Stdout = out
		return cmd.Run()
	}

	allowed, err := parseList(list)
	if err != nil {
		return err
	}
	times, err := os.OpenFile(cmp.Or(os.Getenv("FENCEKV_TEST_TIMES"), os.DevNull), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	defer times.Close()
	cmd.Args = slices.Insert(cmd.Args, 2, "-json") // without it or -v, go test doesn't mention skips
	events, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	skips, readErr := printEvents(out, times, events, slices.Contains(args, "-v"))
	err = cmp.Or(cmd.Wait(), readErr)
	if unlisted := slices.DeleteFunc(skips, allowed.has); len(unlisted) > 0 {
		return unlistedError(unlisted)
	}
	return err
}
