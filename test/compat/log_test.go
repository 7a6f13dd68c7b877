//go:build unix

package compat

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/state/packing"
	"github.com/fencekv/fencekv/snapshot"
	"github.com/fencekv/fencekv/test/compat/frozen"
)

// TestStoredLog applies the random histories of each release. A node applies its log again at each
// start, so if this fails, an upgrade changes what clients were told long ago. Keep the old rule or
// layout, and use the new one only from a new level on.
func TestStoredLog(t *testing.T) {
	defer packing.From(packing.From(2)) // so there are entries of both forms
	for _, r := range sameFormat() {
		for i, history := range frozen.Load[frozen.Log](t, r.file(frozen.LogFile)) {
			t.Run(fmt.Sprint(r.Version, "/", i), func(t *testing.T) {
				s := fsm.New()
				for _, was := range history {
					s = checkStep(t, s, was)
					if was.Snapshot != nil {
						s = checkSnapshot(t, s, was.Snapshot)
					}
				}
			})
		}
	}
}

func checkStep(t *testing.T, s *fsm.State, was frozen.Step) *fsm.State {
	t.Helper()
	s, now := frozen.Apply(t, s, was.At, was.Entry)
	var found []string
	if !bytes.Equal(was.Decision, now.Decision) {
		found = frozen.Differences("decision", decode[any](t, was.Decision), decode[any](t, now.Decision))
	}
	if was.Sum != now.Sum {
		found = append(found, fmt.Sprintf("the sum was %s and is %s", was.Sum, now.Sum))
	}
	c, err := fsm.Decode(was.Entry)
	check(t, err)
	if !bytes.Equal(fsm.Encode(c), was.Entry) {
		found = append(found, "this build encodes it differently, so older nodes can't read it")
	}
	if sum := c.Request.Fingerprint; sum != [32]byte{} && sum != fsm.NewCommand(c.Request, c.Op).Request.Fingerprint {
		found = append(found, "this build gives it another fingerprint, so a resend would be refused")
	}
	if len(found) > 0 {
		t.Fatalf("entry %d, %s %+v:\n%s", was.At.Index, c.Op.Kind(), c.Op, strings.Join(found, "\n"))
	}
	return s
}

// checkSnapshot compares a snapshot of the release with the state that the log has led to. It returns
// the state in the snapshot, so that the rest of the history runs on that.
func checkSnapshot(t *testing.T, applied *fsm.State, file []byte) *fsm.State {
	t.Helper()
	read, _, err := snapshot.Read(bytes.NewReader(file), snapshot.NoLimit)
	if err != nil {
		t.Fatalf("the snapshot at entry %d: %v", applied.Index(), err)
	}
	was := frozen.Records(t, file)
	for origin, s := range map[string]*fsm.State{"the log": applied, "the release's snapshot": read} {
		for i, now := range frozen.Records(t, frozen.Snapshot(t, s)) {
			if !bytes.Equal(was[i], now) {
				t.Fatalf("the snapshot at entry %d, written from %s, differs in record %d:\nwas %q\nis  %q", s.Index(), origin, i, was[i], now)
			}
		}
	}
	return read
}

func decode[T any](t *testing.T, text []byte) (value T) {
	t.Helper()
	if err := json.Unmarshal(text, &value); err != nil {
		t.Fatalf("%v: %s", err, text)
	}
	return value
}
