package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"
)

// encryption compares a cluster that has encrypted data directories with a plain one. As in protection,
// the range of a ratio compares within rounds.
func encryption(ctx context.Context, o *options) error {
	dir, err := scratch(o.data, "keys")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	key, err := newKey(o.fencekv, dir)
	if err != nil {
		return err
	}
	t := &table{}
	fmt.Fprintf(t, "Medians of %d rounds; ratio is of encrypted to plain, with the least and the most of a round in brackets. %s\n\n", o.rounds, machine())
	t.head("", "plain", "encrypted", "ratio")
	for _, compare := range []func(context.Context, *options, []*fencekv, *table) error{compareWrites, compareRestarts} {
		if err := withBothKinds(ctx, o, key, func(both []*fencekv) error { return compare(ctx, o, both, t) }); err != nil {
			return err
		}
	}
	return t.publish(o.reports, "encryption")
}

// newKey returns the file of a new encryption key in dir.
func newKey(binary, dir string) (string, error) {
	key := filepath.Join(dir, "key")
	if out, err := exec.Command(binary, "access", "new-key", key).CombinedOutput(); err != nil {
		return "", fmt.Errorf("make a key: %w: %s", err, out)
	}
	return key, nil
}

// withBothKinds calls use with a new plain cluster and a new encrypted one, in that order.
func withBothKinds(ctx context.Context, o *options, key string, use func([]*fencekv) error) error {
	plain, err := startFencekv(ctx, o)
	if err != nil {
		return err
	}
	defer discard(plain)
	encrypted, err := startFencekv(ctx, o, "--encryption-key-file", key)
	if err != nil {
		return err
	}
	defer discard(encrypted)
	plain.label, encrypted.label = "plain", "encrypted"
	return use([]*fencekv{plain, encrypted})
}

func compareWrites(ctx context.Context, o *options, both []*fencekv, t *table) error {
	for _, callers := range o.callers {
		w := work{kind: fencedWrite, clients: callers, duration: o.duration, keys: 1000, size: 256}
		plain, encrypted := &series{store: both[0], work: w}, &series{store: both[1], work: w}
		order := []*series{plain, encrypted}
		for range o.rounds {
			for _, s := range order {
				if err := s.addRun(ctx, o.profiles); err != nil {
					return err
				}
			}
			slices.Reverse(order)
		}
		t.row(fmt.Sprintf("fenced writes a second, %d callers", callers),
			fmt.Sprintf("%.0f", plain.median(perSecond)), fmt.Sprintf("%.0f", encrypted.median(perSecond)), encrypted.showRatio(plain, perSecond))
	}
	return nil
}

// compareRestarts gives both clusters the same writes, so that they have as much to read. Then it kills and
// starts them in turn. The other one is down meanwhile.
func compareRestarts(ctx context.Context, o *options, both []*fencekv, t *table) error {
	for _, s := range both {
		filled, err := s.run(ctx, work{kind: fencedWrite, clients: 256, duration: time.Hour, count: o.keys, keys: o.keys, inOrder: true, size: 256})
		if err != nil {
			return err
		}
		if filled.Errors > 0 {
			return fmt.Errorf("%d writes failed", filled.Errors)
		}
		s.stop()
	}
	times, order := map[*fencekv][]float64{}, slices.Clone(both)
	for round := range o.rounds {
		for _, s := range order {
			begin := time.Now()
			if err := s.start(ctx); err != nil {
				return err
			}
			times[s] = append(times[s], time.Since(begin).Seconds())
			s.stop()
			fmt.Fprintf(os.Stderr, "%-9s restarted in %.2f s\n", s.name(), times[s][round])
		}
		slices.Reverse(order)
	}
	t.row(fmt.Sprintf("seconds from a restart of all nodes to a write, %d keys", o.keys),
		fmt.Sprintf("%.2f", median(times[both[0]])), fmt.Sprintf("%.2f", median(times[both[1]])), showRatio(times[both[1]], times[both[0]]))
	return nil
}
