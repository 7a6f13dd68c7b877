package cluster

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/epoch"
	"github.com/fencekv/fencekv/snapshot"
)

// Bomb returns an image of a few kilobytes that unpacks to 100 MiB.
func Bomb(t *testing.T) []byte {
	t.Helper()
	b := fsm.NewBuilder(fsm.New().Header())
	for i := range 100 {
		b.AddEntry(fsm.NewEntry(fmt.Sprintf("k%03d", i), 0, fsm.Value{Attributes: &fsm.Attributes{}, Data: make([]byte, fsm.MaxValueBytes), Version: 1}))
	}
	large, err := b.State()
	if err != nil {
		t.Fatal(err)
	}
	var packed bytes.Buffer
	if _, err := snapshot.Write(&packed, large); err != nil {
		t.Fatal(err)
	}
	return packed.Bytes()
}

// TestStoreReadsStagedImage: a complete image replaces the state and wakes all waiting callers. An
// image that is damaged, or not the announced one, must be refused. One of a later build must stop
// the node before it is applied.
func TestStoreReadsStagedImage(t *testing.T) {
	var file bytes.Buffer
	image, _ := fsm.New().Apply(fsm.Position{Index: 1, Term: 1}, fsm.NewCommand(fsm.Request{ID: "r"}, &fsm.Put{Key: "k", Value: []byte("image")}))
	if _, err := snapshot.Write(&file, image); err != nil {
		t.Fatal(err)
	}
	whole := file.Bytes()
	damaged := bytes.Clone(whole)
	damaged[len(damaged)-1] ^= 1
	newer := bytes.Clone(whole)
	newer[8] = byte(fsm.KnownLevel() + 1)
	packed := Bomb(t)
	for name, c := range map[string]struct {
		file []byte
		sum  [32]byte
		code fsm.Code // empty: the node stops
	}{
		"whole":   {whole, sha256.Sum256(whole), fsm.Restored},
		"damaged": {damaged, sha256.Sum256(damaged), fsm.ImageDamaged},
		"another": {whole, sha256.Sum256(damaged), fsm.ImageDamaged},
		"newer":   {newer, sha256.Sum256(newer), ""},
		"large":   {packed, sha256.Sum256(packed), fsm.LimitExceeded},
	} {
		t.Run(name, func(t *testing.T) {
			var failed error
			s := newStore(func(err error) { failed = err })
			index := uint64(1)
			apply := func(id string, op fsm.Op) any {
				index++
				command := fsm.NewCommand(fsm.Request{ID: id}, op)
				command.Stamp = fsm.Stamp{Term: 1, ClockMs: 1_000}
				return s.Apply(&raft.Log{Index: index, Term: 1, Data: fsm.Encode(command)})
			}
			settings := fsm.DefaultSettings()
			settings.MaxSize = 32 << 20
			apply("", &fsm.Configure{Settings: settings})
			apply("held", &fsm.Acquire{Resource: "job", Holder: "a", LeaseID: "a", TTLMs: fsm.MinTTLMs})
			apply("waits", &fsm.Acquire{Resource: "job", Holder: "b", LeaseID: "b", TTLMs: fsm.MinTTLMs, WaitMs: 1_000})
			waits, stop := s.decided(fsm.Wait{Resource: "job", RequestID: "waits"})
			defer stop()
			half := len(c.file) / 2
			apply("", &fsm.Stage{Upload: "u", Number: 0, Data: c.file[:half]})
			apply("", &fsm.Stage{Upload: "u", Number: 1, Data: c.file[half:]})
			answer := apply("restore", &fsm.Restore{Upload: "u", Parts: 2, Sum: c.sum})
			d, decided := answer.(*fsm.Decision)
			switch {
			case c.code == "":
				if decided || !errors.Is(failed, snapshot.ErrNewer) || len(s.state().Staged()) != 2 {
					t.Fatalf("answers %v, fails with %v", answer, failed)
				}
				return
			case !decided || d.Code != c.code || failed != nil:
				t.Fatalf("answers %+v, fails with %v", answer, failed)
			}
			select {
			case <-waits:
				if c.code != fsm.Restored {
					t.Error("a refused restore woke a waiter")
				}
			default:
				if c.code == fsm.Restored {
					t.Error("the waiter was not woken")
				}
			}
			if got := s.state().Entry("k"); (got != nil) != (c.code == fsm.Restored) {
				t.Errorf("the key is %v", got)
			}
		})
	}
}

// TestLeastNumber: the lowest number after a restore must be above all tokens issued before. So it
// must rise faster than tokens can be issued, and never be below the epoch that the operator gives,
// even if the clock is wrong.
func TestLeastNumber(t *testing.T) {
	noon := time.Date(2026, 12, 9, 12, 0, 0, 0, time.UTC)
	last := uint64(0)
	for _, after := range []time.Duration{0, time.Millisecond, time.Second, time.Hour - time.Millisecond, time.Hour, 10 * 365 * 24 * time.Hour} {
		n := epoch.Least(noon.Add(after), 0)
		if n < last+100 || n > fsm.MaxNumber/2 {
			t.Errorf("%s after noon it is %d, before %d", after, n, last)
		}
		last = n
	}
	for _, wrong := range []time.Time{time.Unix(0, 0), time.Date(2024, 12, 31, 0, 0, 0, 0, time.UTC), time.Date(2290, 1, 1, 0, 0, 0, 0, time.UTC)} {
		if n := epoch.Least(wrong, 7); n != 8*fsm.EpochSize {
			t.Errorf("in %s it is %d", wrong, n)
		}
	}
	if n := epoch.Least(noon, MaxMinEpoch); n != (MaxMinEpoch+1)*fsm.EpochSize {
		t.Errorf("above the highest epoch it is %d", n)
	}
}
