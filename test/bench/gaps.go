package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

// gapOptions are the options of the command gaps.
type gapOptions struct {
	cases     []string
	storage   []string
	bandwidth uint64 // MB a second of each node's disk; 0 for the disk of -data
}

func (o *options) addGapFlags(f *flag.FlagSet) {
	var names []string
	for _, c := range gapCases {
		names = append(names, c.name)
		if !c.long {
			o.gaps.cases = append(o.gaps.cases, c.name)
		}
	}
	o.gaps.storage = []string{"plain", "encrypted"}
	f.Func("cases", "`list` of the cases of gaps: "+strings.Join(names, ", ")+" (default: all but steady)", o.setList(&o.gaps.cases, names))
	f.Func("storage", "`list` of the kinds of data directory in gaps (default plain,encrypted)", o.setList(&o.gaps.storage, o.gaps.storage))
	f.Uint64Var(&o.gaps.bandwidth, "bandwidth", 0, "give each node of gaps a disk that writes so many `MB` a second; needs root")
}

// gapRow names a line of the report.
type gapRow struct{ work, storage, build string }

// gapResult is one run of a case.
type gapResult struct {
	write, renewal time.Duration // the longest gaps
	took           time.Duration // for the bulk work
	disks          diskWork      // of all nodes
	elections      uint64
	note           string
}

// gaps shows how long small writes and renewals wait while nodes do bulk work beside their logs. Only one
// cluster runs at a time. After a failure, it still reports what it has measured.
func gaps(ctx context.Context, o *options) error {
	builds, err := o.builds(ctx)
	if err != nil {
		return err
	}
	dir, err := scratch(o.data, "keys")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	key, err := newKey(o.fencekv, dir)
	if err != nil {
		return err
	}
	flags := map[string][]string{"encrypted": {"--encryption-key-file", key}}
	found := map[gapRow][]gapResult{}
	order := slices.Clone(builds)
	for range o.rounds {
		for _, storage := range o.gaps.storage {
			for _, b := range order {
				err := o.runGapCases(ctx, b, flags[storage], func(name string, r gapResult) {
					row := gapRow{name, storage, b.name}
					found[row] = append(found[row], r)
					fmt.Fprintf(os.Stderr, "%-8s %-9s %-8s write %5.0f ms, renewal %5.0f ms, in %.1f s  %s\n",
						b.name, storage, name, millis(r.write), millis(r.renewal), r.took.Seconds(), r.note)
				})
				if err != nil {
					return errors.Join(fmt.Errorf("%s, %s: %w", b.name, storage, err), o.reportGaps(builds, found))
				}
			}
		}
		slices.Reverse(order)
	}
	return o.reportGaps(builds, found)
}

// gapCluster is a full store on which the cases run.
type gapCluster struct {
	*fencekv
	disks []*slowDisk // by node; nil without -bandwidth

	// Of the current case.
	leading, lagging, other int    // indexes of the leader and of the followers
	note                    string // for the report
}

// runGapCases runs the chosen cases on a new cluster.
func (o *options) runGapCases(ctx context.Context, b build, flags []string, add func(name string, r gapResult)) (err error) {
	own := *o
	own.fencekv = b.binary
	g := &gapCluster{}
	if g.fencekv, err = newFencekv(&own, flags...); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, g.discard()) }()
	if err := g.addDisks(); err != nil {
		return err
	}
	if err := g.start(ctx); err != nil {
		return err
	}
	if err := o.fillLarge(ctx, g.fencekv); err != nil {
		return err
	}
	for _, c := range gapCases {
		if !slices.Contains(o.gaps.cases, c.name) {
			continue
		}
		r, err := g.runCase(ctx, c)
		if err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		add(c.name, r)
	}
	return nil
}

// addDisks gives each node its own disk, if -bandwidth asks for that.
func (g *gapCluster) addDisks() error {
	if g.options.gaps.bandwidth == 0 {
		return nil
	}
	for _, node := range g.members {
		// The image is sparse, and has space for a log that the snapshots don't keep up with.
		disk, err := newSlowDisk(filepath.Join(g.dir, node.Name+"-disk"), 4e9+20e6*g.options.megabytes)
		if err != nil {
			return err
		}
		g.disks = append(g.disks, disk)
		*flagOf(node, "--data") = filepath.Join(disk.dir, "data")
	}
	return nil
}

func (g *gapCluster) limitDisks(megabytes uint64) (err error) {
	for _, disk := range g.disks {
		err = errors.Join(err, disk.limit(megabytes*1e6))
	}
	return err
}

func (g *gapCluster) discard() error {
	err := g.limitDisks(0) // a node can't exit while it waits for its disk
	g.stop()
	for _, disk := range g.disks {
		err = errors.Join(err, disk.remove())
	}
	g.remove()
	return err
}

// runCase prepares a case at the disks' full speed, and measures it with their limit.
func (g *gapCluster) runCase(ctx context.Context, c gapCase) (r gapResult, err error) {
	g.note = ""
	if c.prepare != nil {
		if err := c.prepare(g, ctx); err != nil {
			return r, err
		}
	}
	leader, term, err := g.leader(ctx)
	if err != nil {
		return r, err
	}
	first := slices.Index(g.members, leader)
	config := g.config
	config.Endpoints = slices.Concat(g.http[first:], g.http[:first])
	if err := g.limitDisks(g.options.gaps.bandwidth); err != nil {
		return r, err
	}
	watch := watchDisks(g.members)
	over := make(chan struct{})
	all, running := errgroup.WithContext(ctx)
	all.Go(func() (err error) {
		r.write, err = measureGaps(running, config, writeSmall, over)
		return err
	})
	all.Go(func() (err error) {
		r.renewal, err = measureGaps(running, config, newRenewer(), over)
		return err
	})
	all.Go(func() error {
		defer close(over)
		began := time.Now()
		if err := c.work(g, running); err != nil {
			return err
		}
		r.took = time.Since(began)
		return g.awaitSnapshots(running)
	})
	err = all.Wait()
	r.disks, r.note = totalOf(watch.stop()), g.note
	if err := errors.Join(err, g.limitDisks(0)); err != nil {
		return r, err
	}
	_, now, err := g.leader(ctx)
	if err != nil {
		return r, err
	}
	r.elections = now - term
	if c.finish != nil {
		err = c.finish(g, ctx)
	}
	return r, err
}

// awaitSnapshots waits for the snapshots that a case has caused, and for the deletions after them.
func (g *gapCluster) awaitSnapshots(ctx context.Context) error {
	lastSeen := time.Now()
	return until(ctx, "the snapshots to end", func() bool {
		if writesSnapshot(g.fencekv) {
			lastSeen = time.Now()
		}
		return time.Since(lastSeen) > 1500*time.Millisecond
	})
}

func (o *options) reportGaps(builds []build, found map[gapRow][]gapResult) error {
	name, disks := "gaps", "All nodes share one disk."
	if o.gaps.bandwidth > 0 {
		name, disks = "gaps-slow", fmt.Sprintf("Each node has a disk that writes %d MB a second.", o.gaps.bandwidth)
	}
	t := &table{}
	fmt.Fprintf(t, "The longest time between two successful calls, with a pause of %s after each, in a store of %d MB. %s "+
		"A cell has a figure for each round. Snapshots are those of all nodes. %s\n\n", probePause, o.megabytes, disks, machine())
	t.head("case", "storage", "build", "write ms", "renewal ms", "took s", "snapshots", "largest log MB", "elections", "notes")
	for _, c := range gapCases {
		for _, storage := range o.gaps.storage {
			for _, b := range builds {
				if runs := found[gapRow{c.name, storage, b.name}]; runs != nil {
					t.row(append([]string{c.name, storage, b.name}, gapCells(runs)...)...)
				}
			}
		}
	}
	return t.publish(o.reports, name)
}

func gapCells(runs []gapResult) (cells []string) {
	for _, r := range runs {
		own := []string{
			fmt.Sprintf("%.0f", millis(r.write)), fmt.Sprintf("%.0f", millis(r.renewal)), fmt.Sprintf("%.1f", r.took.Seconds()),
			fmt.Sprint(r.disks.snapshots), fmt.Sprint(r.disks.logBytes / 1e6), fmt.Sprint(r.elections), r.note,
		}
		if cells == nil {
			cells = own
			continue
		}
		for i, text := range own {
			if text != "" {
				cells[i] += " / " + text
			}
		}
	}
	return cells
}

// newKey returns the file of a new encryption key in dir.
func newKey(binary, dir string) (string, error) {
	key := filepath.Join(dir, "key")
	if out, err := exec.Command(binary, "access", "new-key", key).CombinedOutput(); err != nil {
		return "", fmt.Errorf("make a key: %w: %s", err, out)
	}
	return key, nil
}
