// Package stall is the only way in which a failed test may run again. A witness must have seen the
// machine stall during the failed run.
//
// The witness is a separate process that times its own sleeps and short tasks. It never talks to the
// program under test, so a program that freezes can't pass for a machine that stalls. Prefer simulated
// time or a stopped clock, and use this package only for a real deadline of a real process.
package stall

import (
	"errors"
	"fmt"
	"os"
	"time"
)

// RepeatsVariable may name a file. Each repeat adds a line to it, with the test's name and the proof.
const RepeatsVariable = "FENCEKV_TEST_REPEATS"

// Noticeable is the shortest stall that excuses a test whose deadlines are a second or more. Such a
// test has many steps, and a busy machine delays each of them.
const Noticeable = 100 * time.Millisecond

const maxRuns = 3

// Test is the part of testing.TB that Retry needs.
type Test interface {
	Name() string
	Logf(format string, args ...any)
}

// Retry calls run, and returns its error. If run fails while the machine stalls for at least excuse,
// it gets up to two more calls. So run must begin from a fresh state each time.
func Retry(t Test, excuse time.Duration, run func() error) error {
	for runs := 1; ; runs++ {
		var failure error
		longest, err := shared.observe(func() { failure = run() })
		if err != nil {
			return errors.Join(failure, fmt.Errorf("the witness of stalls has failed: %w", err))
		}
		if failure == nil {
			return nil
		}
		longest = longest.Truncate(time.Millisecond)
		if longest < excuse || runs == maxRuns {
			return fmt.Errorf("%w\nThis was run %d, and the machine's longest stall in it was %s", failure, runs, longest)
		}
		proof := fmt.Sprint("the machine stalled for ", longest)
		t.Logf("trying again, because %s: %v", proof, failure)
		if err := record(t.Name() + ": " + proof); err != nil {
			return errors.Join(failure, fmt.Errorf("can't count the repeat in $%s: %w", RepeatsVariable, err))
		}
	}
}

// record appends a line with a single write, because many tests share the file.
func record(line string) error {
	name := os.Getenv(RepeatsVariable)
	if name == "" {
		return nil
	}
	file, err := os.OpenFile(name, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	_, err = file.WriteString(line + "\n")
	return errors.Join(err, file.Close())
}
