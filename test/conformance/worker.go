package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"time"
)

// job is what a worker process has to do: to add entries to a list, each under the lock.
type job struct {
	Way    int // an index of ways
	At     endpoints
	Name   string
	Lock   string
	Key    string
	Pauses float64       // the share of the entries before which it asks to be paused
	Work   time.Duration // how long the work on one entry takes
}

// event is what a worker process reports, one line of JSON each.
type event struct {
	Kind  string // pause, acknowledged, refused or failed
	Entry string
	Why   string
}

// runWorker is the life of a worker process. It adds entries until its input ends.
func runWorker(ctx context.Context, stdin io.Reader, stdout io.Writer) error {
	input, output := bufio.NewReader(stdin), json.NewEncoder(stdout)
	line, err := input.ReadBytes('\n')
	if err != nil {
		return err
	}
	var j job
	if err := json.Unmarshal(line, &j); err != nil {
		return err
	}
	s, err := ways()[j.Way].connect(ctx, j.At)
	if err != nil {
		return err
	}
	defer s.close()
	for n := 1; ; n++ {
		entry := fmt.Sprintf("%s%d", j.Name, n)
		err := j.add(ctx, s, entry, func() error {
			if rand.Float64() >= j.Pauses {
				time.Sleep(j.Work)
				return nil
			}
			if err := output.Encode(event{Kind: "pause", Entry: entry}); err != nil {
				return err
			}
			_, err := input.ReadBytes('\n')
			return err
		})
		e := event{Kind: "acknowledged", Entry: entry}
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case errors.Is(err, errRefused):
			e.Kind, e.Why = "refused", err.Error()
		case err != nil:
			e.Kind, e.Why = "failed", err.Error()
		}
		if err := output.Encode(e); err != nil {
			return err
		}
	}
}

// add takes the lock, reads the list, works, and writes the list with one more entry.
func (j job) add(ctx context.Context, s store, entry string, work func() error) error {
	ctx, cancel := context.WithCancel(ctx) // ends the renewals
	defer cancel()
	held, err := s.lock(ctx, j.Lock, j.Name)
	if err != nil {
		return err
	}
	list, err := held.read(ctx, j.Key)
	if err != nil {
		return err
	}
	if err := work(); err != nil {
		return err
	}
	err = held.write(j.Key, list+" "+entry)(ctx)
	_ = held.release(ctx) // a late worker no longer has the lock
	return err
}
