//go:build unix

package fsm_test

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/state/packing"
)

// BenchmarkKeyMemory fills a store, and then overwrites some or all of its keys at random. It reports what stays
// in memory, and the processor time of a write, a garbage collection and a walk over all keys. The store keeps
// few request records, so that only the keys count.
func BenchmarkKeyMemory(b *testing.B) {
	const keys, overwrites = 500_000, 375_000
	for _, c := range []struct{ busy, packFrom int }{{1_000, 0}, {1_000, packing.LargeStore}, {keys, 0}, {keys, packing.LargeStore}} {
		b.Run(fmt.Sprintf("busy=%d/packed=%t", c.busy, c.packFrom > 0), func(b *testing.B) {
			defer packing.From(packing.From(c.packFrom))
			report := func(unit string, count int, work func()) {
				before := processorTime(b)
				work()
				b.ReportMetric(float64(processorTime(b)-before)/float64(count), unit)
			}
			for b.Loop() {
				batch, put := decodingStore(b)
				report("cpu-ns/create", keys, func() {
					for i := range keys {
						put(i)
					}
				})
				report("cpu-ns/overwrite", overwrites, func() {
					for range overwrites {
						put(rand.IntN(c.busy))
					}
				})
				runtime.GC()
				report("cpu-ms/collection", int(time.Millisecond), runtime.GC)
				var heap runtime.MemStats
				runtime.ReadMemStats(&heap)
				b.ReportMetric(float64(heap.HeapAlloc)/keys, "live-B/key")
				b.ReportMetric(float64(heap.HeapObjects)/keys, "objects/key")
				report("cpu-ns/listed", keys, func() {
					for e := range batch.State().Entries("", "") {
						if e.Now.Data[0] != 0 {
							b.Fatalf("%s has changed", e.Key)
						}
					}
				})
			}
		})
	}
}

// decodingStore returns a store, and a function that writes to it through a log entry, as a node does.
func decodingStore(b *testing.B) (batch *fsm.Batch, put func(key int)) {
	batch, index := loaded(0)
	settings := fsm.DefaultSettings()
	settings.MaxRequests = 1_000
	index++
	batch.Apply(fsm.Position{Index: index, Term: 1}, &fsm.Command{Op: &fsm.Configure{Settings: settings}})
	var decoder fsm.Decoder
	sent := benchPut(0, "")
	sent.Stamp.WallMs = time.Now().UnixMilli()
	return batch, func(key int) {
		index++
		sent.Request.ID = fmt.Sprintf("%032x", index)
		sent.Op.(*fsm.Put).Key = fmt.Sprint("bench/", key)
		command, err := decoder.Decode(fsm.Encode(sent))
		if err != nil {
			b.Fatal(err)
		}
		if code := batch.Apply(fsm.Position{Index: index, Term: 1}, command).Code; code != fsm.Written {
			b.Fatal(code)
		}
	}
}
