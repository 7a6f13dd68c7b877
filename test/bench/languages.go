package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// language has a program that measures the clients of fencekv and etcd in that language.
//
// Its arguments are the store, the leader's URL, the kind of work, the number of callers, the prefix
// and number of the keys, the size of a value, and the seconds of the warm-up and the measurement.
// It prints a loadOutput, and fails if any call does. Without arguments, it only loads the clients
// that have to be installed.
type language struct {
	name    string
	program func(o *options, store string) []string // paths are relative to this directory
	env     []string
	warmup  time.Duration // for the runtime's compiler, because each run is a new process
	install string        // how to get the clients
}

var (
	python = &language{
		name: "Python",
		program: func(o *options, store string) []string {
			if store == "etcd" { // its client needs an old protobuf, whose compiled code doesn't run on our Python
				return []string{o.python, "-B", "python_load.py"}
			}
			return []string{"python3", "-B", "python_load.py"}
		},
		env:     []string{"PYTHONPATH=../../clients/python/src"},
		install: "apt-get install python3-etcd3",
	}
	javaScript = &language{
		name:    "JavaScript",
		program: func(*options, string) []string { return []string{"node", "javascript_load.mjs"} },
		env:     []string{"NODE_PATH=../../bin/bench-clients/node_modules"},
		warmup:  5 * time.Second,
		install: "make bench-clients",
	}
	java = &language{
		name:    "Java",
		program: func(*options, string) []string { return []string{"java", "JavaLoad"} },
		env:     []string{"CLASSPATH=../../bin/fencekv.jar:../../bin/bench-clients:../../bin/bench-clients/jars/*"},
		warmup:  30 * time.Second,
		install: "make bench-clients",
	}
)

// loadOutput is what the program of a language has measured.
type loadOutput struct {
	Sent   int64     // including the warm-up
	CPU    float64   // seconds of all threads in the measured time
	Millis []float64 // of each call that ended in that time
}

// check returns an error unless the runtime and both clients are installed.
func (l *language) check(ctx context.Context, o *options) error {
	if out, err := l.command(ctx, o, "etcd").CombinedOutput(); err != nil {
		return fmt.Errorf("%s can't load the clients: %w\n%sRun: %s", l.name, err, out, l.install)
	}
	return nil
}

// run does w with the client of "fencekv" or "etcd".
func (l *language) run(ctx context.Context, o *options, store, leader string, w work) (result, error) {
	cmd := l.command(ctx, o, store, store, leader, w.kind, w.clients, w.keyPrefix()+"/", w.keys, w.size,
		(w.warmup + l.warmup).Seconds(), w.duration.Seconds())
	var log strings.Builder
	cmd.Stderr = &log
	text, err := cmd.Output()
	if err != nil {
		return result{}, fmt.Errorf("%s: %w\n%s", l.name, err, &log)
	}
	var out loadOutput
	if err := json.Unmarshal(text, &out); err != nil {
		return result{}, fmt.Errorf("%s: %w", l.name, err)
	}
	return out.resultIn(w.duration), nil
}

func (l *language) command(ctx context.Context, o *options, store string, args ...any) *exec.Cmd {
	words := l.program(o, store)
	for _, arg := range args {
		words = append(words, fmt.Sprint(arg))
	}
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.Env = append(os.Environ(), l.env...)
	return cmd
}

func (out loadOutput) resultIn(d time.Duration) result {
	n := len(out.Millis)
	if n == 0 {
		return result{Sent: out.Sent}
	}
	slices.Sort(out.Millis)
	return result{
		Operations: int64(n), Sent: out.Sent, PerSecond: float64(n) / d.Seconds(),
		P50: out.Millis[n/2], P99: out.Millis[n*99/100], Max: out.Millis[n-1], ClientCPU: out.CPU,
	}
}
