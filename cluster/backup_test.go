package cluster

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/snapshot"
	"github.com/fencekv/fencekv/test/kit/nodetest"
)

// TestBackups: backups are made on time, and old ones are deleted, but never those of other nodes.
// If a backup fails, the status says so.
func TestBackups(t *testing.T) {
	dir := t.TempDir()
	now := time.Now()
	b := testBackups(t, BackupPlan{Dir: dir, Interval: time.Hour, Keep: 3}, &now)
	others := []string{
		filepath.Join(dir, "fencekv-n10-20000101T000000.000Z-r1.fksnap"),
		filepath.Join(dir, "fencekv-n1-new-20000101T000000.000Z-r1.fksnap"),
	}
	for _, other := range others {
		if err := os.WriteFile(other, []byte("another's"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	state := fsm.New()
	for i := range uint64(6) {
		command := fsm.NewCommand(fsm.Request{ID: "r" + string(rune('a'+i))}, &fsm.Put{Key: "k", Value: []byte("v")})
		state, _ = state.Apply(fsm.Position{Index: i + 1, Term: 1}, command)
		b.step(t.Context(), state, 0)
		own, err := b.listFiles("")
		if err != nil || len(own) != int(min(i+1, 3)) {
			t.Fatalf("after %d backups there are %v, %v", i+1, own, err)
		}
		newest := own[len(own)-1].Path
		file, err := os.Open(newest)
		if err != nil {
			t.Fatal(err)
		}
		info, err := snapshot.Verify(file, snapshot.NoLimit)
		file.Close()
		if s := b.status.Load(); err != nil || info.Revision != i+1 || s.Revision != i+1 || s.Bytes != info.Bytes || !s.Last.Equal(now) || s.Failed != "" {
			t.Fatalf("%s contains %+v (%v), the status says %+v", newest, info, err, s)
		}
		now = now.Add(time.Minute)
		if b.step(t.Context(), state, 0); b.newest.Path != newest {
			t.Fatal("another backup was made after a minute")
		}
		now = now.Add(time.Hour)
	}
	for _, other := range others {
		if _, err := os.Stat(other); err != nil {
			t.Errorf("another node's backup was touched: %v", err)
		}
	}
	left, err := os.ReadDir(dir)
	if err != nil || len(left) != 3+len(others) {
		t.Fatalf("the directory contains %v, %v", left, err)
	}

	last := b.status.Load().Last
	b.plan.Dir = filepath.Join(dir, "gone")
	b.step(t.Context(), state, 0)
	if s := b.status.Load(); s.Failures != 1 || !strings.Contains(s.Failed, "gone") || !s.Last.Equal(last) {
		t.Fatalf("after a failure the status says %+v", s)
	}
	if err := b.plan.checkDir(); err == nil {
		t.Fatal("a plan for a missing directory was accepted")
	}
}

// If this fails, the alert stays quiet although no backup has left the machine, or fires after each restart.
func TestBackupCountsWhenCopied(t *testing.T) {
	start := time.Now().Truncate(time.Second)
	now := start
	var failure error
	copies := 0
	plan := BackupPlan{Dir: t.TempDir(), Interval: time.Hour, Keep: 1, Copy: func(_ context.Context, file string) error {
		copies++
		_, err := os.Stat(file)
		return errors.Join(err, failure)
	}}
	var b *backups
	restart := func() { b = testBackups(t, plan, &now) }
	state, _ := fsm.New().Apply(fsm.Position{Index: 1, Term: 1}, fsm.NewCommand(fsm.Request{ID: "r"}, &fsm.Put{Key: "k"}))
	type result struct {
		Last   time.Time
		Failed string
		Copies int
	}
	restart()
	for _, step := range []struct {
		name   string
		minute time.Duration
		before func()
		want   result
	}{
		{"the first backup", 0, func() {}, result{start, "", 1}},
		{"a restart", 1, restart, result{start, "", 1}},
		{"the file was moved away", 2, func() { os.Remove(b.newest.Path) }, result{start, "", 0}},
		{"the copy fails", 60, func() { failure = errors.New("no route") }, result{start, "no route", 1}},
		{"a restart while it fails", 61, restart, result{time.Time{}, "no route", 1}},
		{"it works again", 62, func() { failure = nil }, result{start.Add(time.Hour), "", 1}},
		{"a restart with a damaged file", 63, func() { os.Truncate(b.newest.Path, 10); restart() }, result{start.Add(63 * time.Minute), "", 1}},
		{"the clock was set back", -60, func() {}, result{start.Add(-time.Hour), "", 1}},
	} {
		now, copies = start.Add(step.minute*time.Minute), 0
		step.before()
		b.step(t.Context(), state, 0)
		s := b.status.Load()
		if diff := cmp.Diff(step.want, result{s.Last, s.Failed, copies}); diff != "" {
			t.Fatalf("%s (-want +got):\n%s", step.name, diff)
		}
	}
}

// If this fails, reading the newest backup makes each restart of a large store seconds longer.
func TestBackupsWaitForReplay(t *testing.T) {
	data := t.TempDir()
	onDisk := func(cfg *Config) { cfg.Dir, cfg.Identity, cfg.Stores = data, nil, nil }
	n := startAlone(t, nil, onDisk)
	nodetest.Await(t, "the cluster", func() bool { return n.IsLeader() && n.ClusterID() != "" })
	if err := n.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "fencekv-n1-20000101T000000.000Z-r1.fksnap"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	var replayed, read atomic.Bool
	n = startAlone(t, nil, func(cfg *Config) {
		onDisk(cfg)
		cfg.Backups.Dir = dir
		cfg.OnReplayed = func() { replayed.Store(true) }
		cfg.Logger = hclog.New(&hclog.LoggerOptions{Exclude: func(_ hclog.Level, message string, _ ...any) bool {
			if strings.Contains(message, "backup can't be read") {
				if !replayed.Load() {
					t.Error("the backup was read before the log was applied")
				}
				read.Store(true)
			}
			return true
		}})
	})
	defer n.Close(t.Context())
	nodetest.Await(t, "the backup to be read", read.Load)
}
