//go:build linux

package counterparts

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// machine is a folder with an empty cache and the programs of a PATH without package managers.
type machine struct {
	*testing.T
	dir string
}

func newMachine(t *testing.T) machine {
	m := machine{t, t.TempDir()}
	for name := range strings.FieldsSeq("awk bash cat dirname grep head id mkdir mktemp rm") {
		path, err := exec.LookPath(name)
		if err != nil {
			t.Skip(err)
		}
		if err := os.Symlink(path, filepath.Join(m.dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := os.ReadDir("."); err != nil { // go test must see that its cached result depends on the scripts
		t.Fatal(err)
	}
	t.Setenv("PATH", m.dir)
	t.Setenv("XDG_CACHE_HOME", m.dir)
	t.Setenv("GO", "go")
	return m
}

func (m machine) add(program, script string) {
	if err := os.WriteFile(filepath.Join(m.dir, program), []byte("#!/bin/sh\n"+script), 0o700); err != nil {
		m.Fatal(err)
	}
}

func (m machine) expect(script, argument string, code int, text string) {
	m.Helper()
	cmd := exec.Command(script, argument)
	output, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code || !strings.Contains(string(output), text) {
		m.Errorf("%s: %v, want exit code %d and %q:\n%s", cmd, err, code, text, output)
	}
}

// If this fails, tests use half an installation, or a contributor without micromamba can't run them.
func TestInstall(t *testing.T) {
	m := newMachine(t)
	pin, err := named("postgresql-18")
	if err != nil {
		t.Fatal(err)
	}
	expectIn := func(bin string) {
		t.Helper()
		m.expect("./install", pin.Name, 0, bin+"\n")
		if found, err := pin.find(); err != nil || found.Bin != bin {
			t.Errorf("found %v, %v, want it in %s", found, err, bin)
		}
	}
	m.expect("./install", "postgresql-1", 2, "There is no pin")
	m.add("postgres", "echo postgres 18.1")
	expectIn(m.dir)
	m.add("postgres", "echo postgres 15.18")
	m.expect("./install", pin.Name, 1, "Install micromamba")

	const makePrefix = `while [ "$1" != --prefix ]; do shift; done; mkdir "$2"` // fails for a leftover
	m.add("micromamba", makePrefix+"; exit 1")
	m.expect("./install", pin.Name, 1, "could not install")
	if _, err := pin.find(); err == nil {
		t.Error("found an unfinished installation")
	}
	for _, script := range []string{makePrefix, "exit 1"} { // the second run has nothing to do
		m.add("micromamba", script)
		expectIn(filepath.Join(cache(), pin.Name, "bin"))
	}
}

// If this fails, a row passes although its tests failed, or never used its program.
func TestMatrix(t *testing.T) {
	m := newMachine(t)
	m.expect("./matrix", "bu", 2, "There is no row")
	m.expect("./matrix", "bun", 1, "bun-1.5 is missing")
	m.add("bun", "echo 1.5.0")
	const meet = `echo 1.5.0 >"$FENCEKV_TEST_MET/$FENCEKV_WITH"`
	m.add("go", meet)
	m.expect("./matrix", "bun", 0, "bun 1.5.0")
	m.add("go", meet+"; exit 1")
	m.expect("./matrix", "bun", 1, "FAILED")
	m.add("go", "")
	m.expect("./matrix", "bun", 1, "no test met bun-1.5")
}
