package main

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
)

// With the race detector, this binary takes a fifth of a second to start, and the scripts start it
// thousands of times. So if there is a given binary, only commands that keep running use this one.
const chooserScript = `#!/bin/sh
case " $* " in
" lock "* | " register "* | " serve "* | " watch "* | *" --watch "* | *" --bake "*) exec "${0%/*}/test/fencekv" "$@" ;;
*) exec "${0%/*}/given/fencekv" "$@" ;;
esac
`

// givenBinary returns FENCEKV_BINARY if scripts can call it by its name, or else "".
func givenBinary() string {
	if given := os.Getenv("FENCEKV_BINARY"); filepath.Base(given) == "fencekv" {
		return given
	}
	return ""
}

// writeChooser returns the path of a fencekv that is chooserScript.
func writeChooser(t *testing.T) string {
	dir := t.TempDir()
	self, err := exec.LookPath("fencekv") // testscript has put this binary first in the PATH
	if err == nil {
		err = errors.Join(
			os.Symlink(filepath.Dir(self), filepath.Join(dir, "test")),
			os.Symlink(filepath.Dir(givenBinary()), filepath.Join(dir, "given")),
			os.WriteFile(filepath.Join(dir, "fencekv"), []byte(chooserScript), 0o700),
		)
	}
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(dir, "fencekv")
}

// useGivenBinary runs the commands of a script with the given binary, if there is one. A script that
// leaves something running in the background gets the chooser.
func useGivenBinary(env *testscript.Env, chooser string) error {
	program := givenBinary()
	if program == "" {
		return nil
	}
	script, err := os.ReadFile(filepath.Join("testdata", "script", scriptName(env)+".txtar"))
	if bytes.Contains(script, []byte("&\n")) {
		program = chooser
	}
	env.Setenv("PATH", filepath.Dir(program)+string(filepath.ListSeparator)+env.Getenv("PATH"))
	return err
}

// failOnRaces fails t if a command of the script has a data race. Its exit code would only show that
// if it ended by itself and with success.
func failOnRaces(t *testing.T, env *testscript.Env) {
	prefix := filepath.Join(t.TempDir(), "race")
	env.Setenv("GORACE", os.Getenv("GORACE")+" atexit_sleep_ms=10 log_path="+prefix) // by default, each exit takes a second
	env.Defer(func() {
		files, _ := filepath.Glob(prefix + ".*") // the pattern is valid
		for _, file := range files {
			report, _ := os.ReadFile(file) // it fails the test either way
			t.Errorf("script %s:\n%s", scriptName(env), report)
		}
	})
}

func scriptName(env *testscript.Env) string {
	return strings.TrimPrefix(filepath.Base(env.WorkDir), "script-")
}
