package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fencekv/fencekv/test/kit/servers"
)

// Workers of an experiment. Each is a process.
const (
	workers = 5
	pauses  = 0.1                  // the share of updates during which a worker is stopped
	work    = 5 * time.Millisecond // between reading and writing
)

// tally is what came out of an experiment with one way of using a store.
type tally struct {
	way                            way
	acknowledged, refused, unknown int
	paused                         int
	lost                           []string // entries that were acknowledged, but are not in the list
	ran                            time.Duration
}

// experiment lets workers add entries to one list, each under a lock, and stops some of them in the middle
// for longer than their lease. Then it looks which acknowledged entries are missing.
func experiment(ctx context.Context, o options) error {
	var found []tally
	for i, w := range ways() {
		if w.How != withToken && w.How != plainPut && w.How != revisionCompared {
			continue
		}
		t, err := o.experimentWith(ctx, i, func(tally) bool { return false })
		if err != nil {
			return fmt.Errorf("%s: %w", w, err)
		}
		fmt.Printf("%s: %d acknowledged, %d of them lost\n", w, t.acknowledged, len(t.lost))
		found = append(found, t)
	}
	var text bytes.Buffer
	text.WriteString("| store, and how it is used | paused workers | refused updates | acknowledged updates | lost of those |\n|---|---|---|---|---|\n")
	for _, t := range found {
		fmt.Fprintf(&text, "| **%s**, %s | %d | %d | %d | %d |\n", t.way.Store, t.way.How, t.paused, t.refused, t.acknowledged, len(t.lost))
	}
	fmt.Fprintf(&text, "\n%s", wrap(fmt.Sprintf("From `make campaign NAME=comparison`, with %d workers and %.0f s for each row.",
		workers, found[0].ran.Seconds()), ""))
	os.Stdout.Write(text.Bytes())
	if !o.write {
		return nil
	}
	return splice(o.docs, "experiment", text.Bytes())
}

// shortExperiment fails if an update gets lost in a way that should lose none. It runs until it has seen
// enough, so a busy machine only makes it slower.
func shortExperiment(ctx context.Context, o options) error {
	o.duration = 3 * time.Minute
	enough := func(t tally) bool { return t.paused > 0 && t.refused > 0 && t.acknowledged >= 5 }
	errs := make([]error, len(ways()))
	var all sync.WaitGroup
	for i, w := range ways() {
		if w.How != withToken && w.How != revisionCompared || !o.uses(w) {
			continue
		}
		all.Go(func() {
			t, err := o.experimentWith(ctx, i, enough)
			_, missing := errors.AsType[*servers.MissingError](err)
			counts := fmt.Sprintf("%s: %d paused, %d refused, %d acknowledged", w, t.paused, t.refused, t.acknowledged)
			switch {
			case missing: // check reports it
			case err != nil:
				errs[i] = fmt.Errorf("%s: %w", w, err)
			case len(t.lost) > 0:
				errs[i] = fmt.Errorf("%s, and these are lost: %v", counts, t.lost)
			case !enough(t):
				errs[i] = fmt.Errorf("%s, which proves too little", counts)
			default:
				fmt.Println(counts + ", none lost")
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

// experimentWith runs the experiment in one way, until the time is over or enough returns true.
func (o options) experimentWith(ctx context.Context, index int, enough func(tally) bool) (t tally, err error) {
	t.way = ways()[index]
	b, err := o.start(t.way.Store, false)
	if err != nil {
		return t, err
	}
	defer b.stop()
	running, cancel := context.WithTimeout(ctx, o.duration)
	defer cancel()
	began := time.Now()
	events := make(chan event)
	var all sync.WaitGroup
	failed := make([]error, workers)
	for n := range workers {
		all.Go(func() {
			failed[n] = supervise(running, events, job{
				Way: index, At: b.endpoints, Name: string(rune('a' + n)), Lock: "list", Key: "list/entries", Pauses: pauses, Work: work,
			})
		})
	}
	go func() { all.Wait(); close(events) }()
	var acknowledged []string
	for e := range events {
		switch e.Kind {
		case "pause":
			t.paused++
		case "acknowledged":
			t.acknowledged++
			acknowledged = append(acknowledged, e.Entry)
		case "refused":
			t.refused++
		default:
			t.unknown++
			fmt.Fprintf(os.Stderr, "%s: %s: %s\n", t.way, e.Entry, e.Why)
		}
		if enough(t) {
			cancel()
		}
	}
	t.ran = time.Since(began)
	if err := errors.Join(failed...); err != nil {
		return t, err
	}
	s, err := t.way.connect(ctx, b.endpoints)
	if err != nil {
		return t, err
	}
	defer s.close()
	list, err := s.read(ctx, "list/entries")
	if err != nil {
		return t, err
	}
	kept := strings.Fields(list)
	for _, entry := range acknowledged {
		if !slices.Contains(kept, entry) {
			t.lost = append(t.lost, entry)
		}
	}
	return t, nil
}

// supervise runs a worker process until ctx ends, and passes its events on. When the worker asks for a
// pause, it is stopped for longer than its lease, or until ctx ends.
func supervise(ctx context.Context, events chan<- event, j job) error {
	p, err := startProcess(context.WithoutCancel(ctx), j)
	if err != nil {
		return err
	}
	defer p.end()
	for {
		e, err := p.next()
		if err != nil {
			return err
		}
		events <- e
		switch {
		case e.Kind != "pause" && ctx.Err() != nil:
			return nil // between two updates, so that the outcome of each is known
		case e.Kind == "pause":
			if err := p.pause(); err != nil {
				return err
			}
			select {
			case <-time.After(lease + lease/2):
			case <-ctx.Done():
			}
			if err := p.resume(); err != nil {
				return err
			}
		}
	}
}
