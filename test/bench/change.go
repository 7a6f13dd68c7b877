package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/compat"
)

// changesInRound is so high that a tick of the kernel is only 0.03 ms of a change.
const changesInRound = 300

// largeDocument has 1,000 keys.
type largeDocument struct {
	name    string
	layers  []string
	changed string // the key that gets new values
	keys    func(put func(key string, value any))
}

var largeDocuments = []largeDocument{
	{"one section", []string{"app/"}, "app/texts/key0500", func(put func(string, any)) {
		for i := range 1000 {
			put(fmt.Sprintf("app/texts/key%04d", i), rand.Text())
		}
	}},
	{"100 sections in two layers", []string{"app/base/", "app/prod/"}, "app/prod/services/s050/host", func(put func(string, any)) {
		for i := range 100 {
			section := fmt.Sprintf("services/s%03d/", i)
			put("app/prod/"+section+"host", rand.Text())
			for name, value := range map[string]any{
				"path": rand.Text(), "owner": rand.Text(), "region": rand.Text(), "comment": rand.Text(),
				"port": 8000 + i, "retries": 3, "weight": i, "enabled": true, "traced": false,
			} {
				put("app/base/"+section+name, value)
			}
		}
	}},
}

// change measures the processor time that a program needs when one key of a large document changes. The same
// program with the client of the last release follows the same changes, so a machine that drifts affects both.
func change(ctx context.Context, o *options) error {
	dir, err := scratch(o.data, "clients")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	releases := compat.Releases()
	last := releases[len(releases)-1]
	builds, err := buildClients(ctx, dir, last.Commit)
	if err != nil {
		return err
	}
	o.nodes = 1
	t := &table{}
	fmt.Fprintf(t, "Processor time of a program for one changed key among 1,000, in ms. Median of %d rounds of %d changes. %s\n\n",
		o.rounds, changesInRound, machine())
	t.head("client", "document", "this build", last.Version, "ratio")
	for _, f := range followers {
		for _, d := range largeDocuments {
			fmt.Fprintf(os.Stderr, "%s, %s\n", f.name, d.name)
			times, err := measureChanges(ctx, o, d, f, builds)
			if err != nil {
				return fmt.Errorf("%s, %s: %w", f.name, d.name, err)
			}
			t.row(f.name, d.name, spread(times[0]), spread(times[1]), showRatio(times[0], times[1]))
		}
	}
	return t.publish(o.reports, "change")
}

// measureChanges returns the milliseconds for a change, by build and round.
func measureChanges(ctx context.Context, o *options, d largeDocument, f follower, builds []clientBuild) ([][]float64, error) {
	s, err := startFencekv(ctx, o)
	if err != nil {
		return nil, err
	}
	defer discard(s)
	c, err := client.New(s.config)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	if err := d.write(ctx, c); err != nil {
		return nil, err
	}
	var programs []*local.Process
	for _, b := range builds {
		args := slices.Concat(f.command(b), s.http, d.layers)
		p := &local.Process{Name: f.name, Binary: args[0], Args: args[1:], Log: filepath.Join(s.dir, "followers.log")}
		if err := p.Start(); err != nil {
			return nil, err
		}
		defer p.Kill()
		programs = append(programs, p)
	}

	times, used := make([][]float64, len(programs)), make([]usage, len(programs))
	for round, changes := range append([]int{f.warmup}, slices.Repeat([]int{changesInRound}, o.rounds)...) {
		for range changes {
			if err := d.changeFor(ctx, c, len(programs)); err != nil {
				return nil, fmt.Errorf("%w\n%s", err, programs[0].LogEnd())
			}
		}
		for i := range programs {
			now, err := usageOf(programs[i : i+1])
			if err != nil {
				return nil, err
			}
			if round > 0 {
				times[i] = append(times[i], millis(now.since(used[i]).cpu)/changesInRound)
			}
			used[i] = now
		}
	}
	return times, nil
}

func (d largeDocument) write(ctx context.Context, c *client.Client) error {
	var ops []client.Op
	d.keys(func(key string, value any) {
		ops = append(ops, client.PutOp(key, fmt.Append(nil, value), client.Absent()))
	})
	_, err := c.Txn(ctx, "app/", ops)
	return err
}

// changeFor changes one key, and waits until so many programs report that they use it. So none skips a change.
func (d largeDocument) changeFor(ctx context.Context, c *client.Client, programs int) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	written, err := c.Put(ctx, d.changed, []byte(rand.Text()))
	if err != nil {
		return err
	}
	for reports, err := range c.Follow(ctx, wire.RolloutPrefix, client.AllowEmpty()) {
		if err != nil {
			return fmt.Errorf("wait for the followers: %w", err)
		}
		running := 0
		for _, key := range reports.Keys {
			var report wire.ConsumerReport
			if json.Unmarshal(key.Value, &report) == nil && report.Running >= written.Revision {
				running++
			}
		}
		if running == programs {
			break
		}
	}
	return nil
}
