package stall

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"
)

// witnessVariable turns a test binary into the witness, before any test or TestMain begins.
const witnessVariable = "FENCEKV_TEST_WITNESS"

// The witness wakes at each beat. But a scheduler favors a process that only sleeps, even while all
// others starve. So the witness also does a short task now and then, as a node does for a request.
const (
	beat      = 20 * time.Millisecond
	taskEvery = 400 * time.Millisecond
	taskCost  = 20 * time.Millisecond // of processor time
)

func init() {
	if os.Getenv(witnessVariable) == "" {
		return
	}
	if err := measureStalls(os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// measureStalls is the program of the witness. For each line of its input, it prints the longest time
// in nanoseconds that it has waited for a core or the disk since the previous line.
func measureStalls(input io.Reader, output io.Writer) error {
	file, err := os.CreateTemp("", "witness")
	if err != nil {
		return err
	}
	defer file.Close()
	if err := os.Remove(file.Name()); err != nil { // so that a killed witness leaves nothing behind
		return err
	}
	questions := make(chan struct{})
	go func() {
		defer close(questions)
		for lines := bufio.NewScanner(input); lines.Scan(); {
			questions <- struct{}{}
		}
	}()
	var longest time.Duration
	awake, worked := time.Now(), time.Now()
	for {
		asked := false
		select {
		case <-time.After(beat):
		case _, asked = <-questions:
			if !asked {
				return nil
			}
		}
		due := awake.Add(beat)
		if time.Since(worked) >= taskEvery {
			if err := doTask(file); err != nil {
				return err
			}
			worked, due = time.Now(), due.Add(taskCost)
		}
		now := time.Now()
		longest = max(longest, now.Sub(due))
		awake = now
		if asked {
			if _, err := fmt.Fprintln(output, int64(longest)); err != nil {
				return err
			}
			longest = 0
		}
	}
}

// doTask uses taskCost of processor time, and syncs a file.
func doTask(file *os.File) error {
	for end := processorTime() + taskCost; processorTime() < end; {
	}
	_, err := file.WriteAt([]byte{0}, 0)
	return errors.Join(err, file.Sync())
}

func processorTime() time.Duration {
	var used syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &used) // fails only for wrong arguments
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}

// witness is the test's side of that program. One process serves all runs that overlap, and ends with
// the last of them. It inherits the test's priority and its directory for temporary files.
type witness struct {
	mu        sync.Mutex // guards all fields
	process   *exec.Cmd
	questions io.WriteCloser
	answers   *bufio.Reader
	runs      map[*observation]struct{}
}

// observation has the longest stall so far of one run.
type observation struct{ longest time.Duration }

var shared = witness{runs: map[*observation]struct{}{}}

// observe calls run, and returns the longest stall meanwhile.
func (w *witness) observe(run func()) (longest time.Duration, err error) {
	o := new(observation)
	if err := w.begin(o); err != nil {
		return 0, err
	}
	defer func() { // also after t.Fatal
		err = w.end(o)
		longest = o.longest
	}()
	run()
	return 0, nil
}

func (w *witness) begin(o *observation) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.runs) == 0 {
		if err := w.start(); err != nil {
			return err
		}
	}
	if err := w.collect(); err != nil { // earlier stalls don't count for o
		return errors.Join(err, w.stopIfUnused())
	}
	w.runs[o] = struct{}{}
	return nil
}

func (w *witness) end(o *observation) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	err := w.collect()
	delete(w.runs, o)
	return errors.Join(err, w.stopIfUnused())
}

// collect credits the stalls since its last call to the runs that are under way.
func (w *witness) collect() error {
	if _, err := fmt.Fprintln(w.questions); err != nil {
		return err
	}
	var longest time.Duration
	if _, err := fmt.Fscanln(w.answers, &longest); err != nil {
		return err
	}
	for o := range w.runs {
		o.longest = max(o.longest, longest)
	}
	return nil
}

func (w *witness) start() error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	w.process = exec.Command(self)
	// By default, the race detector sleeps for a second before a program exits.
	w.process.Env = append(os.Environ(), witnessVariable+"=1", "GORACE=atexit_sleep_ms=0")
	w.process.Stderr = os.Stderr
	if w.questions, err = w.process.StdinPipe(); err != nil {
		return err
	}
	answers, err := w.process.StdoutPipe()
	if err != nil {
		return err
	}
	w.answers = bufio.NewReader(answers)
	return w.process.Start()
}

func (w *witness) stopIfUnused() error {
	if len(w.runs) > 0 {
		return nil
	}
	return errors.Join(w.questions.Close(), w.process.Wait())
}
