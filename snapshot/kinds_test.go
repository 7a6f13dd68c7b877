package snapshot_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/snapshot"
)

// If this fails, a store holds fewer keys because it remembers their types.
func TestCostOfKinds(t *testing.T) {
	const most = 8
	without := bytesOfAppliedKey(t, "")
	for where, with := range bytesOfAppliedKey(t, "string", "number", "boolean", "date", "json", "string/1") {
		more := with - without[where]
		t.Logf("%s: %.1f bytes more", where, more)
		if more > most {
			t.Errorf("%s: a kind costs %.1f bytes for each key, want at most %d", where, more, most)
		}
	}
}

// bytesOfAppliedKey writes files whose keys have these kinds in turn, and returns what a key costs in each place.
func bytesOfAppliedKey(t *testing.T, kinds ...string) map[string]float64 {
	const keysOfFile = 200
	h := fsm.New().Header()
	h.Level = fsm.Level3
	written, inMemory := costOf(func() *fsm.State {
		s := stateOf(t, parts{Header: h})
		for file := range measuredKeys / keysOfFile {
			txn := &fsm.Txn{Resource: fmt.Sprint("app", file, "/")}
			for i := range keysOfFile {
				kind := strings.Clone(kinds[i%len(kinds)]) // as if it came from the log
				txn.Ops = append(txn.Ops, &fsm.Put{Key: fmt.Sprint(txn.Resource, i), Value: []byte("1"), ValueKind: kind})
			}
			b, command := s.Begin(), &fsm.Command{Request: fsm.Request{ID: fmt.Sprint(file)}, Op: txn}
			if d := b.Apply(fsm.Position{Index: s.Index() + 1}, command); d.Outcome != fsm.OutcomeApplied {
				t.Fatalf("file %d: %v", file, d.Code)
			}
			s = b.State()
		}
		return s
	})
	var file bytes.Buffer
	if _, err := snapshot.Write(&file, written); err != nil {
		t.Fatal(err)
	}
	_, afterRestart := costOf(func() *fsm.State {
		s, _, err := snapshot.Read(bytes.NewReader(file.Bytes()), snapshot.NoLimit)
		if err != nil {
			t.Fatal(err)
		}
		return s
	})
	return map[string]float64{
		"in memory": inMemory.bytes, "after a restart": afterRestart.bytes,
		"in a snapshot": float64(file.Len()) / measuredKeys, "against --max-size": float64(written.Counts().Bytes) / measuredKeys,
	}
}
