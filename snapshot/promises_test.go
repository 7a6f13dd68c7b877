package snapshot_test

import (
	"bytes"
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/state/shortrecord"
	"github.com/fencekv/fencekv/snapshot"
)

// If this fails, a restart ends the windows of requests, or a node accepts some that no store can have.
func TestWindowsAndHashes(t *testing.T) {
	const hashes = 2_500
	type contents struct {
		level   uint64
		key     shortrecord.Key
		windows fsm.Windows
	}
	state := func(change func(*contents)) *fsm.State {
		steps := []fsm.WindowStep{{From: 1, Ms: 2}, {From: 9, Ms: 4}}
		c := contents{fsm.Level6, shortrecord.Key{1}, fsm.Windows{Steps: steps, Sample: *filled[fsm.WindowSample](10)}}
		change(&c)
		b := fsm.NewBuilder(fsm.Header{Level: c.level, Revision: 9, Settings: fsm.DefaultSettings()})
		b.SetHashKey(c.key)
		b.SetWindows(c.windows)
		for n := range int64(hashes) {
			op := []fsm.Kind{fsm.KindPut, fsm.KindAcquire}[n%2]
			b.AddRequestHash(&shortrecord.Record{Hash: shortrecord.Hash{byte(n), byte(n >> 8)}, Op: uint8(op), AtMs: n * 7 % 100})
		}
		s, err := b.State()
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	contentsOf := func(s *fsm.State) []any {
		all := []any{s.Windows(), s.Counts()}
		for r := range s.RequestHashes() {
			all = append(all, *r)
		}
		return all
	}

	good := state(func(*contents) {})
	read, _, err := snapshot.Read(bytes.NewReader(written(t, good)), hashes*shortrecord.BareSize)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(contentsOf(good), contentsOf(read)); diff != "" {
		t.Errorf("-written +read:\n%s", diff)
	}
	if _, err := snapshot.Verify(bytes.NewReader(written(t, good)), hashes*shortrecord.BareSize-1); !errors.Is(err, snapshot.ErrTooLarge) {
		t.Errorf("above the limit: %v", err)
	}
	if info, err := snapshot.WriteBackup(new(bytes.Buffer), good); err != nil || info.Counts.RequestBytes != hashes/2*shortrecord.BareSize {
		t.Errorf("a backup has %d bytes of hashes, want none of acquires: %v", info.Counts.RequestBytes, err)
	}
	for name, change := range map[string]func(*contents){
		"in format 5":        func(c *contents) { c.level = fsm.Level5 },
		"no key":             func(c *contents) { c.key = shortrecord.Key{} },
		"steps out of order": func(c *contents) { c.windows.Steps[1].From = 0 },
		"a revision to come": func(c *contents) { c.windows.Steps[1].From++ },
		"a negative window":  func(c *contents) { c.windows.Steps[0].Ms = -1 },
	} {
		wantCorrupt(t, name, written(t, state(change)))
	}
}
