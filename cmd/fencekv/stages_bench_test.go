//go:build unix

package main

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/clienttest"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
)

// BenchmarkStages measures one rollout in three stages. The processor time is that of the node, the pipeline
// and all consumers together. Every 25 consumers share a client, because one process that opens thousands of
// connections misses its own timeouts on a busy machine.
func BenchmarkStages(b *testing.B) {
	for _, consumers := range []int{100, 1000} {
		b.Run(fmt.Sprint(consumers), func(b *testing.B) { benchmarkStages(b, consumers) })
	}
}

func benchmarkStages(b *testing.B, consumers int) {
	node, changes := clienttest.New(b), 0
	apply := func(flags ...string) {
		changes++
		var out strings.Builder
		app := &cli.App{Stdin: strings.NewReader(fmt.Sprint("a: ", changes)), Stdout: &out, Stderr: &out}
		if code := execute(b.Context(), app, append([]string{"apply", "-", "app/", "--addr", node.URL}, flags...)); code != 0 {
			b.Fatalf("exit code %d:\n%s", code, &out)
		}
	}
	revision := func() uint64 {
		t, err := node.Client().Tree(b.Context(), "app/")
		if err != nil {
			b.Fatal(err)
		}
		return t.Revision
	}
	apply()
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(b.Context())
	defer stop()
	for range consumers / 25 {
		c, err := client.New(client.Config{Endpoints: []string{node.URL}})
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { c.Close() })
		for range 25 {
			running.Go(func() {
				for range c.Follow(ctx, "app/", client.Stages(), client.Report(func(*client.Tree) error { return nil })) {
				}
			})
		}
	}
	for healthy := 0; healthy < consumers; time.Sleep(100 * time.Millisecond) {
		s, err := node.Client().RolloutStatus(ctx, "app/", client.Limit(1))
		if err != nil {
			b.Fatal(err)
		}
		healthy = int(s.Counts.Healthy)
	}
	rollOut := []string{"--stages", "1,25%", "--bake", "0s", "--min-consumers", fmt.Sprint(consumers)}
	apply(rollOut...) // it opens all connections
	firstRevision, usedBefore := revision(), processorTime(b)
	for b.Loop() {
		apply(rollOut...)
	}
	b.ReportMetric(float64((processorTime(b)-usedBefore).Milliseconds())/float64(b.N), "cpu-ms/op")
	b.ReportMetric(float64(revision()-firstRevision)/float64(b.N), "writes/op")
}

func processorTime(b *testing.B) time.Duration {
	var used syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &used); err != nil {
		b.Fatal(err)
	}
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
