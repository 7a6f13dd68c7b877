package stall

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"
	"time"
)

var errPlanted = errors.New("planted failure")

// stallWitness stops the witness for longer than Noticeable. It can't tell that from a machine that stalls.
func stallWitness(t *testing.T) {
	t.Helper()
	pid := shared.process.Process.Pid
	err := syscall.Kill(pid, syscall.SIGSTOP)
	_, waitErr := syscall.Wait4(pid, nil, syscall.WUNTRACED, nil)
	<-time.After(Noticeable + 2*beat + taskCost)
	if err := errors.Join(err, waitErr, syscall.Kill(pid, syscall.SIGCONT)); err != nil {
		t.Fatal(err)
	}
}

// If this fails, a test hides a fault by running again, or CI doesn't learn of a repeat.
func TestRetry(t *testing.T) {
	for name, c := range map[string]struct {
		excuse         time.Duration
		failures, runs int
		want           error
	}{
		"success":            {Noticeable, 0, 1, nil},
		"stall is too short": {time.Hour, 1, 1, errPlanted},
		"stall excuses":      {Noticeable, 1, 2, nil},
		"failure that lasts": {Noticeable, 9, 3, errPlanted},
	} {
		t.Run(name, func(t *testing.T) {
			const earlier = "TestOther: its proof\n"
			file := filepath.Join(t.TempDir(), "repeats")
			if err := os.WriteFile(file, []byte(earlier), 0o600); err != nil {
				t.Fatal(err)
			}
			t.Setenv(RepeatsVariable, file)
			runs := 0
			err := Retry(t, c.excuse, func() error {
				stallWitness(t)
				runs++
				if runs <= c.failures {
					return errPlanted
				}
				return nil
			})
			if !errors.Is(err, c.want) || runs != c.runs {
				t.Errorf("got %v after %d runs, want %v after %d", err, runs, c.want, c.runs)
			}
			want := earlier
			for range c.runs - 1 {
				want += t.Name() + `: the machine stalled for \d[\d.ms]+\n`
			}
			if got, _ := os.ReadFile(file); !regexp.MustCompile("^" + want + "$").Match(got) {
				t.Errorf("the file of repeats has %q, want %q", got, want)
			}
		})
	}
}

// If this fails, one stall excuses all later failures, or only one of the runs that it has hit.
func TestStallCountsForItsRuns(t *testing.T) {
	var later, laterTook time.Duration
	var laterErr error
	whole, err := shared.observe(func() {
		stallWitness(t)
		// A real stall can hit the later run too, but it can't be longer than that run.
		began := time.Now()
		later, laterErr = shared.observe(func() {})
		laterTook = time.Since(began)
	})
	if err := errors.Join(err, laterErr); err != nil {
		t.Fatal(err)
	}
	if whole < Noticeable {
		t.Errorf("the run with the stall has only %s", whole)
	}
	if later > laterTook {
		t.Errorf("a run of %s has a stall of %s", laterTook, later)
	}
}

// If this fails, a test passes although nobody has watched or counted its repeats.
func TestNoRepeatWithoutRecord(t *testing.T) {
	for name, spoil := range map[string]func(*testing.T){
		"the witness dies":           func(*testing.T) { _ = shared.process.Process.Kill() }, // Retry reports it
		"the file can't be added to": func(t *testing.T) { t.Setenv(RepeatsVariable, t.TempDir()) },
	} {
		t.Run(name, func(t *testing.T) {
			runs := 0
			err := Retry(t, 0, func() error {
				runs++
				spoil(t)
				return errPlanted
			})
			if !errors.Is(err, errPlanted) || runs != 1 {
				t.Errorf("got %v after %d runs, want the failure of the first", err, runs)
			}
		})
	}
}
