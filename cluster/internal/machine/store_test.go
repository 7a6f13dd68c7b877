package machine

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/snapshot"
	"github.com/fencekv/fencekv/test/kit/nodetest"
)

// If this fails, a snapshot that arrives late removes acknowledged writes. When the store accepts a
// snapshot, Raft deletes the log up to its end.
func TestLateSnapshot(t *testing.T) {
	s := NewStore(func(err error) { t.Error(err) }, nil)
	put := func(index uint64) {
		command := fsm.NewCommand(fsm.Request{ID: fmt.Sprint("r", index)}, &fsm.Put{Key: "k", Value: []byte("v")})
		s.ApplyBatch([]*raft.Log{{Index: index, Term: 1, Data: fsm.Encode(command)}})
	}
	put(1)
	var late bytes.Buffer
	if _, err := snapshot.Write(&late, s.State()); err != nil {
		t.Fatal(err)
	}
	put(2)
	if err := s.Restore(io.NopCloser(&late)); err == nil {
		t.Error("an older snapshot was accepted")
	}
	if index := s.State().Index(); index != 2 {
		t.Errorf("the state went back to index %d", index)
	}
}

// TestStoreStopsWhenItDiffers: if this fails, a replica with a different state keeps answering. The
// next audit must stop it, and the error must say between which entries the difference arose.
func TestStoreStopsWhenItDiffers(t *testing.T) {
	entry := func(index uint64, op fsm.Op) *raft.Log {
		c := fsm.NewCommand(fsm.Request{ID: "r"}, op)
		c.Stamp = fsm.Stamp{Term: 1, ClockMs: 1_000}
		return &raft.Log{Index: index, Term: 1, Data: fsm.Encode(c)}
	}
	put := func(value string) fsm.Op { return &fsm.Put{Key: "k", Value: []byte(value)} }
	var failed error
	replica := func(value string) *Store {
		s := NewStore(func(err error) { failed = err }, func(from, to uint64) error { return fmt.Errorf("after %d up to %d", from, to) })
		s.ApplyBatch([]*raft.Log{entry(4, &fsm.Audit{}), entry(5, put(value)), entry(6, &fsm.Audit{})})
		return s
	}
	right, wrong := replica("v"), replica("w")
	last := right.Head.Load().Audit
	next := []*raft.Log{entry(7, &fsm.Audit{Index: last.Index, Sum: last.Sum}), entry(8, put("after"))}
	for _, answer := range right.ApplyBatch(next) {
		if _, decided := answer.(*fsm.Decision); !decided || failed != nil {
			t.Fatalf("the right replica answers %v and fails with %v", answer, failed)
		}
	}
	for _, answer := range wrong.ApplyBatch(next) {
		if answer != ErrBroken {
			t.Errorf("the wrong replica answers %v", answer)
		}
	}
	if failed == nil || !strings.HasSuffix(failed.Error(), "after 4 up to 6") {
		t.Errorf("the wrong replica fails with %v", failed)
	}
	if got := string(wrong.State().Entry("k").Now.Data); got != "w" {
		t.Errorf("it went on to %q", got)
	}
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
	packed := nodetest.Bomb(t)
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
			s := NewStore(func(err error) { failed = err }, nil)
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
			waits, stop := s.Decided(fsm.Wait{Resource: "job", RequestID: "waits"})
			defer stop()
			half := len(c.file) / 2
			apply("", &fsm.Stage{Upload: "u", Number: 0, Data: c.file[:half]})
			apply("", &fsm.Stage{Upload: "u", Number: 1, Data: c.file[half:]})
			answer := apply("restore", &fsm.Restore{Upload: "u", Parts: 2, Sum: c.sum})
			d, decided := answer.(*fsm.Decision)
			switch {
			case c.code == "":
				if decided || !errors.Is(failed, snapshot.ErrNewer) || len(s.State().Staged()) != 2 {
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
			if got := s.State().Entry("k"); (got != nil) != (c.code == fsm.Restored) {
				t.Errorf("the key is %v", got)
			}
		})
	}
}
