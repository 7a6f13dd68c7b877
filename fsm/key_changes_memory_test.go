package fsm_test

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/fencekv/fencekv/fsm"
)

// These tests measure the heap, so they must not be parallel.

// If this fails, a node keeps the values of a bulk load twice.
func TestChangesSharePackedData(t *testing.T) {
	packFrom(t, 1)
	for _, size := range []int{100, 256, 280, 600} {
		l := &bulkLoad{t: t, batch: fsm.New().Begin(), idBytes: 32}
		l.write(size)
		if got := l.dropChanges(); got > 120 {
			t.Errorf("the change of a new key with %d bytes takes %d bytes beside the store, want at most 120", size, got)
		}
	}
}

// If this fails, the recent changes of a large store exceed their share of memory once their keys are
// overwritten, deleted, erased or restored. At worst, the store has nothing left of them.
func TestChangesAloneTakeNoMoreIfPacked(t *testing.T) {
	for _, idBytes := range []int{32, fsm.MaxRequestIDBytes} {
		for _, sizes := range [][]int{{0}, {16}, {256}, {1024}, {2000}, {256, 256}, {600, 16, 16}} {
			bytesPerChange := func(leastKeys int) int {
				packFrom(t, leastKeys)
				l := &bulkLoad{t: t, batch: fsm.New().Begin(), idBytes: idBytes}
				for _, size := range sizes {
					l.write(size)
				}
				l.batch = nil
				return l.dropChanges()
			}
			const noise = 12 // bytes, for what the runtime frees meanwhile
			if whole, packed := bytesPerChange(0), bytesPerChange(1); packed > whole+noise {
				t.Errorf("values of %d bytes, request IDs of %d: a change takes %d bytes, and %d without packing", sizes, idBytes, packed, whole)
			}
		}
	}
}

// bulkLoad writes keys in transactions, and keeps the changes as a node does.
type bulkLoad struct {
	t       *testing.T
	batch   *fsm.Batch
	idBytes int
	index   uint64
	changes [][]fsm.Change // of the last write
}

const bulkTxns, bulkTxnKeys = 10, 100

// write gives each key a value of so many bytes.
func (l *bulkLoad) write(size int) {
	l.changes = nil
	for i := range bulkTxns {
		txn := &fsm.Txn{Resource: "app/"}
		for j := range bulkTxnKeys {
			txn.Ops = append(txn.Ops, &fsm.Put{Key: fmt.Sprintf("app/%08d/%08d", i, j), Value: make([]byte, size)})
		}
		l.index++
		command := fsm.NewCommand(fsm.Request{ID: fmt.Sprintf("%0*d", l.idBytes, l.index)}, txn)
		if d := l.batch.Apply(fsm.Position{Index: l.index, Term: 1}, command); d.Outcome != fsm.OutcomeApplied {
			l.t.Fatalf("%+v", d)
		}
		l.changes = append(l.changes, l.batch.Changes())
	}
}

// dropChanges returns how many bytes that frees for each change.
func (l *bulkLoad) dropChanges() int {
	var before, after runtime.MemStats
	runtime.GC() // pools take two collections to empty
	runtime.GC()
	runtime.ReadMemStats(&before)
	clear(l.changes)
	runtime.GC()
	runtime.ReadMemStats(&after)
	runtime.KeepAlive(l)
	return (int(before.HeapAlloc) - int(after.HeapAlloc)) / (bulkTxns * bulkTxnKeys)
}
