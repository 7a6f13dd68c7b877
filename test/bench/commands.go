package main

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"time"
)

const listedKeys = 20_000

// timedCommand is one job for the command lines of both stores.
type timedCommand struct {
	label            string
	times            int
	fencekv, etcdctl []string
}

var timedCommands = []timedCommand{
	{"`get`", 31, []string{"get", "bench/0", "-o", "raw"}, []string{"get", "bench/0", "--print-value-only"}},
	{"`put`", 31, []string{"put", "single", "value"}, []string{"put", "single", "value"}},
	{"`list --values`", 5, []string{"list", "bench/", "--values"}, []string{"get", "bench/", "--prefix"}},
}

// commandLine measures the processor time of whole commands, without that of the nodes.
func commandLine(ctx context.Context, o *options) error {
	c := lineup{title: fmt.Sprintf("ms of processor time, with %d keys of %d bytes", o.keys, footprintSize)}
	for _, command := range timedCommands {
		c.labels = append(c.labels, command.label)
	}
	return c.publish(ctx, o, "commands", func(s store, found figures) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		put, err := s.(plainStore).putter(ctx, footprintFills[0])
		if err == nil {
			err = (&footprintRun{options: o, put: put}).fill(ctx, footprintFills[0])
		}
		if err != nil {
			return err
		}
		for _, command := range timedCommands {
			used, err := command.measure(ctx, s)
			if err != nil {
				return err
			}
			found[command.label] = append(found[command.label], used)
		}
		return nil
	})
}

// measure returns the median in milliseconds.
func (c timedCommand) measure(ctx context.Context, s store) (float64, error) {
	var times []time.Duration
	for range c.times {
		var cmd *exec.Cmd
		switch s := s.(type) {
		case *fencekv:
			cmd = exec.CommandContext(ctx, s.binary, append([]string{"--addr", s.http[0]}, c.fencekv...)...)
		case *etcd:
			cmd = exec.CommandContext(ctx, "etcdctl", append([]string{"--endpoints", s.endpoints[0]}, c.etcdctl...)...)
		}
		var complaints bytes.Buffer
		cmd.Stderr = &complaints
		if output, err := cmd.Output(); err != nil || len(output) == 0 {
			return 0, fmt.Errorf("%v printed %d bytes: %v: %s", cmd.Args, len(output), err, &complaints)
		}
		times = append(times, cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime())
	}
	return millis(median(times)), nil
}
