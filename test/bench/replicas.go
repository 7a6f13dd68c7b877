package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/internal/calltrace"
	"github.com/fencekv/fencekv/internal/local"
)

const (
	replicaCount = 4
	// replicaTarget is the leader's processor time for a write with watchers, as a multiple of that without.
	replicaTarget = 1.10

	// The rate is fixed, because a slower caller would get smaller groups of writes, which cost more.
	watchedWriteEvery = 5 * time.Millisecond
	watchedKeys       = 1000 // each watcher has one of them

	// envWatchAt makes this program a process of watchers. One process can't have 40,000 open files everywhere.
	envWatchAt = "BENCH_WATCH_AT"
)

// replicas measures what watchers on replicas cost the leader.
func replicas(ctx context.Context, o *options) error {
	if url := os.Getenv(envWatchAt); url != "" {
		return watchUntilEOF(ctx, url, o.watchers)
	}
	s, err := startFencekv(ctx, o, "--raft-rtt", "40ms") // an election would spoil the round
	if err != nil {
		return err
	}
	defer discard(s)
	urls, err := s.addReplicas(ctx)
	if err != nil {
		return err
	}
	var without, with, events []float64
	for range o.rounds {
		idle, _, err := s.leaderMicros(ctx, o.duration)
		if err != nil {
			return err
		}
		busy, perWrite, err := s.leaderMicrosWatched(ctx, o, urls)
		if err != nil {
			return err
		}
		without, with, events = append(without, idle), append(with, busy), append(events, perWrite)
	}
	t := &table{}
	fmt.Fprintf(t, "Microseconds of the leader's processor for a write, with %d replicas and up to %d writes a second, median of %d rounds. %s\n\n",
		replicaCount, time.Second/watchedWriteEvery, o.rounds, machine())
	t.head("no watchers", fmt.Sprintf("%d watchers", o.watchers), "ratio", "target", "events received for each write")
	t.row(fmt.Sprintf("%.0f", median(without)), fmt.Sprintf("%.0f", median(with)), showRatio(with, without),
		fmt.Sprintf("%.2f", replicaTarget), fmt.Sprintf("%.1f", median(events)))
	return t.publish(o.reports, "replicas")
}

// addReplicas starts the replicas, and returns their URLs when they are ready.
func (s *fencekv) addReplicas(ctx context.Context) (urls []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	addresses, err := local.FreeAddresses(2 * replicaCount)
	if err != nil {
		return nil, err
	}
	for i := range replicaCount {
		n := local.NewNode(fmt.Sprint("r", i+1), s.dir, s.binary, "--role", "replica", "--join", s.http[0], "--raft-rtt", "40ms",
			"--http", addresses[2*i], "--raft", addresses[2*i+1], "--max-per-address", "20000")
		if err := n.Start(); err != nil {
			return nil, err
		}
		s.members = append(s.members, &n.Process)
		if err := n.AwaitReady(ctx); err != nil {
			return nil, err
		}
		urls = append(urls, n.Endpoint())
	}
	return urls, nil
}

// leaderMicros writes to the leader for d, and returns its processor time for each write.
func (s *fencekv) leaderMicros(ctx context.Context, d time.Duration) (micros float64, writes int, err error) {
	leader, term, err := s.leader(ctx)
	if err != nil {
		return 0, 0, err
	}
	url, err := s.leaderURL(ctx)
	if err != nil {
		return 0, 0, err
	}
	c, err := client.New(client.Config{Endpoints: []string{url}})
	if err != nil {
		return 0, 0, err
	}
	defer c.Close()
	before, err := usageOf([]*local.Process{leader})
	pace := time.NewTicker(watchedWriteEvery)
	defer pace.Stop()
	for end := time.Now().Add(d); err == nil && (<-pace.C).Before(end); writes++ {
		_, err = c.Put(ctx, watchedKey(writes), []byte("value"))
	}
	if err != nil {
		return 0, 0, err
	}
	after, err := usageOf([]*local.Process{leader})
	if _, now, _ := s.leader(ctx); now != term {
		err = errors.New("the leader has changed during the measurement")
	}
	return float64(after.since(before).cpu.Microseconds()) / float64(writes), writes, err
}

// leaderMicrosWatched is leaderMicros with watchers at the replicas. It also returns how many events they
// got for each write.
func (s *fencekv) leaderMicrosWatched(ctx context.Context, o *options, urls []string) (micros, events float64, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var stops []func() (int, error)
	for _, url := range urls {
		stop, err := startWatchers(ctx, url, o.watchers/len(urls))
		if err != nil {
			return 0, 0, err
		}
		stops = append(stops, stop)
	}
	micros, writes, err := s.leaderMicros(ctx, o.duration)
	for _, stop := range stops {
		received, failed := stop()
		events, err = events+float64(received)/float64(writes), errors.Join(err, failed)
	}
	return micros, events, err
}

// startWatchers starts a process of watchers, and returns when all of them watch.
func startWatchers(ctx context.Context, url string, count int) (stop func() (events int, err error), err error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, self, "replicas", "-watchers", strconv.Itoa(count))
	cmd.Env, cmd.Stderr = append(os.Environ(), envWatchAt+"="+url), os.Stderr
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		return nil, err
	}
	lines := bufio.NewReader(out)
	if _, err := lines.ReadString('\n'); err != nil {
		return nil, fmt.Errorf("watchers at %s: %w", url, errors.Join(err, cmd.Wait()))
	}
	return func() (int, error) {
		closed := in.Close()
		line, _ := lines.ReadString('\n') // Wait says why it is missing
		events, _ := strconv.Atoi(strings.TrimSpace(line))
		return events, errors.Join(closed, cmd.Wait())
	}, nil
}

// watchUntilEOF prints a line when all its watches are open, and the number of their changes when stdin
// ends. It fails if a watch has ended before.
func watchUntilEOF(ctx context.Context, url string, count int) error {
	var changes, ended atomic.Int64
	for i := range count {
		c, err := client.New(client.Config{Endpoints: []string{url}}) // each watcher is a program, with its own connection
		if err != nil {
			return err
		}
		start, err := c.Tree(ctx, watchedKey(i))
		if err != nil {
			return fmt.Errorf("watcher %d: %w", i+1, err)
		}
		opening, opened := context.WithCancel(ctx)
		watching := calltrace.OnContact(ctx, func(err error) {
			if opened(); err != nil {
				ended.Add(1)
			}
		})
		go func() {
			defer opened()
			defer ended.Add(1)
			for _, err := range c.Watch(watching, watchedKey(i), start.Revision) {
				if err == nil {
					changes.Add(1)
				}
			}
		}()
		<-opening.Done()
	}
	fmt.Println("watching")
	if _, err := io.Copy(io.Discard, os.Stdin); err != nil {
		return err
	}
	if n := ended.Load(); n > 0 {
		return fmt.Errorf("%d watches at %s have ended early", n, url)
	}
	fmt.Println(changes.Load())
	return nil
}

func watchedKey(i int) string { return fmt.Sprintf("watched/%04d", i%watchedKeys) }
