package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"
)

// event is a line of go test -json. See go doc test2json.
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64 // seconds
}

// progress matches the lines that only -v prints about tests that don't fail.
var progress = regexp.MustCompile(`^(=== [A-Z]+ | *--- (PASS|SKIP): |PASS\n)`)

// transcript has the output of the tests of one package.
type transcript struct {
	tests []string            // in the order of their first line
	lines map[string][]string // by test
}

// slowTest is the time from which a test is worth a line in the file of times.
const slowTest = 2 * time.Second

// printEvents prints what go test would print without -json, and returns the tests that skipped. It writes
// a line to times for each slow test.
func printEvents(out, times io.Writer, events io.Reader, verbose bool) (skips []skip, err error) {
	packages := map[string]*transcript{}
	for input := bufio.NewReader(events); err == nil; {
		var line []byte
		line, err = input.ReadBytes('\n')
		var e event
		if json.Unmarshal(line, &e) != nil {
			e = event{Output: string(line)}
		}
		if verbose || e.Package == "" { // the compiler's messages have no package
			fmt.Fprint(out, e.Output)
		}
		if e.Package == "" {
			continue
		}
		if packages[e.Package] == nil {
			packages[e.Package] = &transcript{lines: map[string][]string{}}
		}
		if e.Test != "" && e.Elapsed >= slowTest.Seconds() {
			fmt.Fprintf(times, "%.0f %s %s\n", e.Elapsed, strings.TrimPrefix(e.Package, module), e.Test)
		}
		t := packages[e.Package]
		switch {
		case e.Action == "output":
			t.add(e.Test, e.Output)
		case e.Action != "pass" && e.Action != "skip" && e.Action != "fail":
		case e.Test == "":
			if !verbose {
				t.print(out, e.Action == "fail")
			}
			delete(packages, e.Package)
		case e.Action == "skip":
			skips = append(skips, newSkip(e.Package, e.Test, t.lines[e.Test]))
			t.forget(e.Test)
		case e.Action == "pass":
			t.forget(e.Test)
		}
	}
	if err == io.EOF {
		err = nil
	}
	return skips, err
}

func (t *transcript) add(test, line string) {
	if progress.MatchString(line) {
		return
	}
	if _, known := t.lines[test]; !known && test != "" {
		t.tests = append(t.tests, test)
	}
	at := len(t.lines[test])
	if strings.HasPrefix(line, "--- FAIL: ") {
		at = 0 // next to the reason, and not after the long logs that a cleanup adds
	}
	t.lines[test] = slices.Insert(t.lines[test], at, line)
}

// forget drops the log of a test that has not failed. Lines of a log are indented. Others were written
// directly, like a report of the race detector, and may belong to any test, so they keep it all.
func (t *transcript) forget(test string) {
	direct := func(line string) bool { return !strings.HasPrefix(line, "    ") }
	if lines := t.lines[test]; len(lines) > 0 && !slices.ContainsFunc(lines, direct) {
		t.lines[test] = nil
	}
}

// print prints the package's result. After a failure it prints all that is left, which includes the
// tests that a panic or a timeout has ended.
func (t *transcript) print(out io.Writer, failed bool) {
	own := t.lines[""]
	if !failed {
		fmt.Fprint(out, strings.Join(own[max(len(own)-1, 0):], ""))
		return
	}
	for _, test := range t.tests {
		if lines := t.lines[test]; len(lines) > 0 {
			fmt.Fprintf(out, "=== NAME  %s\n%s", test, strings.Join(lines, ""))
		}
	}
	fmt.Fprint(out, strings.Join(own, ""))
}
