package main

import (
	"bytes"
	"context"
	"encoding/gob"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
)

// Starting the binary takes several times as long as most commands. So the simple commands of a script
// share one resident process. It has the script's directory and environment, which the test's own process
// can't have while scripts run in parallel. With FENCEKV_TEST_PROCESSES=1, each command is a process.

// simpleCommands start no program, and leave nothing running that could affect a later command.
var simpleCommands = strings.Fields(`access apply backup context decisions delete diff erase export get help history import
	inspect list locks members policy put release renew request restore rollback rollout status terraform tls txn verify`)

var (
	commandLine    = regexp.MustCompile(`^(! )?(?:exec |exits (\d+) )?fencekv ((\S+).*)$`)
	backgroundLine = regexp.MustCompile(` &(\w+&)?$`)
	envLine        = regexp.MustCompile(`^((?:\[\S+\] )*)env `)
	programLine    = regexp.MustCompile(`^(! )?(exec|exits|fencekv) `)
)

// scriptsDir returns the directory of the scripts to run. Their names and line numbers are those of testdata.
func scriptsDir(t *testing.T) string {
	const source = "testdata/script"
	if os.Getenv("FENCEKV_TEST_PROCESSES") != "" {
		return source
	}
	dir := t.TempDir()
	files, _ := filepath.Glob(source + "/*") // the pattern is valid
	for _, file := range files {
		script, err := os.ReadFile(file)
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, filepath.Base(file)), []byte(useResident(string(script))), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// useResident rewrites the simple commands of a script that run in the foreground and have no input.
func useResident(script string) string {
	lines := strings.Split(script, "\n")
	hasInput := false
	for i, line := range lines {
		if strings.HasPrefix(line, "-- ") { // the files begin
			break
		}
		lines[i] = envLine.ReplaceAllString(line, "${1}setenv ")
		m := commandLine.FindStringSubmatch(line)
		if m != nil && slices.Contains(simpleCommands, m[4]) && !hasInput && !backgroundLine.MatchString(line) {
			code, _ := strconv.Atoi(m[2]) // 0 for exec
			lines[i] = m[1] + "resident " + strconv.Itoa(code) + " " + m[3]
		}
		hasInput = strings.HasPrefix(line, "stdin ") || hasInput && !programLine.MatchString(line)
	}
	return strings.Join(lines, "\n")
}

// resident is a script's end of its resident process.
type resident struct {
	environ  []string
	process  *exec.Cmd // nil while none runs
	commands *gob.Encoder
	results  *gob.Decoder
}

type residentResult struct {
	Code           int
	Stdout, Stderr string
}

// residentScript is "resident CODE ARG...". It is like "exits CODE fencekv ARG...", and ! asks for another code.
func residentScript(ts *testscript.TestScript, neg bool, args []string) {
	r := ts.Value("resident").(*resident)
	if r.process == nil || r.process.Dir != ts.MkAbs(".") {
		r.restart(ts)
	}
	var result residentResult
	ts.Check(r.commands.Encode(args[1:]))
	ts.Check(r.results.Decode(&result))
	_, _ = ts.Stdout().Write([]byte(result.Stdout)) // both are buffers
	_, _ = ts.Stderr().Write([]byte(result.Stderr))
	if (strconv.Itoa(result.Code) == args[0]) == neg {
		ts.Fatalf("unexpected exit code %d", result.Code)
	}
}

// setenvScript replaces "env NAME=VALUE...". A process reads some variables only once, so it ends the resident.
func setenvScript(ts *testscript.TestScript, _ bool, args []string) {
	r := ts.Value("resident").(*resident)
	r.stop()
	for _, arg := range args {
		name, value, _ := strings.Cut(arg, "=")
		ts.Setenv(name, value)
		r.environ = append(r.environ, arg)
	}
}

func (r *resident) restart(ts *testscript.TestScript) {
	r.stop()
	process := exec.Command("fencekv-resident")
	process.Dir, process.Stderr = ts.MkAbs("."), os.Stderr
	process.Env = append(slices.Clip(r.environ), "PWD="+process.Dir)
	in, err := process.StdinPipe()
	ts.Check(err)
	out, err := process.StdoutPipe()
	ts.Check(err)
	ts.Check(process.Start())
	r.process, r.commands, r.results = process, gob.NewEncoder(in), gob.NewDecoder(out)
}

func (r *resident) stop() {
	if r.process != nil {
		_ = r.process.Process.Kill() // it may have crashed, which has failed the script
		_ = r.process.Wait()
		r.process = nil
	}
}

// residentProgram runs command lines until its input ends.
func residentProgram() {
	commands, results := gob.NewDecoder(os.Stdin), gob.NewEncoder(os.Stdout)
	for args := []string(nil); commands.Decode(&args) == nil; args = nil {
		var stdout, stderr bytes.Buffer
		ctx, cancel := context.WithCancel(context.Background())
		code := run(ctx, args, strings.NewReader(""), &stdout, &stderr, os.Environ())
		cancel()
		if results.Encode(residentResult{code, stdout.String(), stderr.String()}) != nil {
			return
		}
	}
}
