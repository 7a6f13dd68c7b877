package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/load"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/local"
)

// gapCase is one kind of bulk work. Only work is measured, and the other steps may be nil.
type gapCase struct {
	name                  string
	long                  bool // it runs only if -cases names it
	prepare, work, finish func(*gapCluster, context.Context) error
}

// gapCases run in this order. The backups are last, because they don't stop.
var gapCases = []gapCase{
	{name: "idle", work: func(_ *gapCluster, ctx context.Context) error { return sleep(ctx, 2*time.Second) }},
	{name: "snapshot", work: (*gapCluster).causeSnapshots},
	{name: "steady", work: (*gapCluster).writeSteadily, long: true},
	{name: "receive", prepare: (*gapCluster).leaveBehind, work: (*gapCluster).receive},
	{name: "needed", prepare: (*gapCluster).leaveBehind, work: (*gapCluster).receiveAlone, finish: (*gapCluster).restartOther},
	{name: "restore", prepare: (*gapCluster).download, work: (*gapCluster).restore},
	{name: "backup", prepare: (*gapCluster).scheduleBackups, work: (*gapCluster).awaitBackups},
}

// writeLarge writes 64 KiB for as long as during runs. A rate of 0 is as fast as possible.
func (g *gapCluster) writeLarge(ctx context.Context, rate float64, during func(context.Context) error) (found result, err error) {
	w := g.options.largeWrites()
	w.rate, w.clients, w.duration = rate, max(16, int(2*rate)), 24*time.Hour
	c, err := client.New(g.config)
	if err != nil {
		return found, err
	}
	defer c.Close()
	lease, release, err := g.lockKeys(ctx, w)
	if err != nil {
		return found, err
	}
	defer release()
	writing, stop := context.WithCancel(ctx)
	var waiter errgroup.Group
	waiter.Go(func() error {
		defer stop()
		return during(ctx)
	})
	found, _ = w.loop(writing, func(ctx context.Context, _ int, key string) error { // it ends with the error of stop
		_, err := c.Put(ctx, key, load.RandomValue(w.size), lease.Fence())
		return err
	})
	return found, waiter.Wait()
}

// writeAtRate is writeLarge at the rate of -rate. By default it leaves two thirds of a slow disk to the snapshots.
func (g *gapCluster) writeAtRate(ctx context.Context, during func(context.Context) error) error {
	rate := float64(largeRate)
	if bandwidth := g.options.gaps.bandwidth; bandwidth > 0 {
		rate = min(rate, float64(bandwidth)*1e6/3/largeValue)
	}
	rate = cmp.Or(g.options.rate, rate)
	found, err := g.writeLarge(ctx, rate, during)
	g.note += fmt.Sprintf("%.0f of %.0f large writes a second, p99 %.0f ms, %d failed or not sent",
		found.PerSecond, rate, found.P99, found.Errors+found.Missed)
	return err
}

func (g *gapCluster) causeSnapshots(ctx context.Context) error {
	watch := watchDisks(g.members)
	defer watch.stop()
	return g.writeAtRate(ctx, func(ctx context.Context) error {
		return until(ctx, "a snapshot of each node", func() bool { return allCompacted(watch.soFar()) })
	})
}

// writeSteadily notes whether the logs grow.
func (g *gapCluster) writeSteadily(ctx context.Context) error {
	return g.writeAtRate(ctx, func(ctx context.Context) error {
		var sizes []string
		for range 4 {
			watch := watchDisks(g.members)
			err := sleep(ctx, g.options.duration/4)
			sizes = append(sizes, fmt.Sprint(totalOf(watch.stop()).logBytes/1e6))
			if err != nil {
				return err
			}
		}
		g.note = fmt.Sprintf("largest log by quarter: %s MB. ", strings.Join(sizes, ", "))
		return nil
	})
}

// leaveBehind kills a follower, and writes until the leader has deleted the entries that it would need next.
func (g *gapCluster) leaveBehind(ctx context.Context) error {
	leader, _, err := g.leader(ctx)
	if err != nil {
		return err
	}
	g.leading = slices.Index(g.members, leader)
	g.lagging, g.other = (g.leading+1)%3, (g.leading+2)%3
	g.members[g.lagging].Kill()
	log := dataDirOf(leader).log()
	old := namesIn(log)
	_, err = g.writeLarge(ctx, 0, func(ctx context.Context) error {
		return until(ctx, "the leader to delete its old segments", func() bool { return countMissing(old, namesIn(log)) == len(old) })
	})
	if err != nil {
		return err
	}
	return settle(ctx, &fencekv{trio: trio{label: g.label, members: []*local.Process{leader, g.members[g.other]}}})
}

// beginTransfer starts the lagging follower, and returns when it writes the snapshot that it receives.
func (g *gapCluster) beginTransfer(ctx context.Context) error {
	node := g.members[g.lagging]
	old, _ := dataDirOf(node).snapshots()
	if err := node.Start(); err != nil {
		return err
	}
	return until(ctx, "the transfer of a snapshot", func() bool {
		finished, writing := dataDirOf(node).snapshots()
		return writing || countMissing(finished, old) > 0
	})
}

func (g *gapCluster) receive(ctx context.Context) error {
	if err := g.beginTransfer(ctx); err != nil {
		return err
	}
	return g.awaitCurrent(ctx, g.lagging)
}

// receiveAlone makes the receiver of a snapshot necessary for the majority.
func (g *gapCluster) receiveAlone(ctx context.Context) error {
	if err := g.beginTransfer(ctx); err != nil {
		return err
	}
	g.members[g.other].Kill()
	return g.awaitCurrent(ctx, g.lagging)
}

func (g *gapCluster) restartOther(ctx context.Context) error {
	if err := g.members[g.other].Start(); err != nil {
		return err
	}
	if err := g.awaitCurrent(ctx, g.other); err != nil {
		return err
	}
	return settle(ctx, g.fencekv)
}

// awaitCurrent waits until a node has applied what the leader has committed by now.
func (g *gapCluster) awaitCurrent(ctx context.Context, node int) error {
	var leader wire.Status
	if err := g.get(ctx, g.http[g.leading]+wire.RouteStatus, &leader); err != nil {
		return err
	}
	return until(ctx, "a follower to catch up", func() bool {
		var own wire.Status
		return g.get(ctx, g.http[node]+wire.RouteStatus, &own) == nil && own.AppliedIndex >= leader.CommitIndex
	})
}

func (g *gapCluster) backupFile() string { return filepath.Join(g.dir, "store.fksnap") }

func (g *gapCluster) download(ctx context.Context) error {
	c, err := client.New(g.config)
	if err != nil {
		return err
	}
	defer c.Close()
	err = c.Backup(ctx, func(backup io.Reader) error {
		file, err := os.Create(g.backupFile())
		if err != nil {
			return err
		}
		_, err = io.Copy(file, backup)
		return errors.Join(err, file.Close())
	})
	if err != nil {
		return err
	}
	return settle(ctx, g.fencekv)
}

func (g *gapCluster) restore(ctx context.Context) error {
	c, err := client.New(g.config)
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.Restore(ctx, client.RestoreSource{Open: func() (io.ReadCloser, int64, error) {
		file, err := os.Open(g.backupFile())
		return file, sizeOf(g.backupFile()), err
	}})
	return err
}

// backupDirOf returns a directory on the disk of a node.
func backupDirOf(node *local.Process) string { return string(dataDirOf(node)) + "-backups" }

// backupsOf returns the number of a node's finished backups, and whether it is writing one.
func backupsOf(node *local.Process) (finished int, writing bool) {
	for _, name := range namesIn(backupDirOf(node)) {
		if strings.HasPrefix(name, ".") {
			writing = true
		} else {
			finished++
		}
	}
	return finished, writing
}

// scheduleBackups restarts the nodes with a schedule. Their first backups would meet the work of the
// start, so it returns when a later one begins.
func (g *gapCluster) scheduleBackups(ctx context.Context) error {
	g.stop()
	for _, node := range g.members {
		if err := os.Mkdir(backupDirOf(node), 0o700); err != nil {
			return err
		}
		node.Args = append(node.Args, "--backup-dir", backupDirOf(node), "--backup-interval", "10s")
	}
	if err := g.start(ctx); err != nil {
		return err
	}
	if err := g.awaitBackups(ctx); err != nil {
		return err
	}
	return until(ctx, "the next backup", func() bool {
		return slices.ContainsFunc(g.members, func(node *local.Process) bool {
			_, writing := backupsOf(node)
			return writing
		})
	})
}

// awaitBackups waits until each node has finished one more backup than the node with the fewest has now.
func (g *gapCluster) awaitBackups(ctx context.Context) error {
	fewest := func() int {
		var counts []int
		for _, node := range g.members {
			finished, _ := backupsOf(node)
			counts = append(counts, finished)
		}
		return slices.Min(counts)
	}
	before := fewest()
	return until(ctx, "a backup of each node", func() bool { return fewest() > before })
}
