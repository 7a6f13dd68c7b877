package storage

import (
	"bytes"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"
)

// countedLog counts reads of a log store and fails to store on demand.
type countedLog struct {
	*raft.InmemStore
	reads int
	full  error
}

func (l *countedLog) GetLog(index uint64, log *raft.Log) error {
	l.reads++
	return l.InmemStore.GetLog(index, log)
}

func (l *countedLog) StoreLogs(logs []*raft.Log) error {
	if l.full != nil {
		return l.full
	}
	return l.InmemStore.StoreLogs(logs)
}

// The store behind is what is true: whatever is read is what it would have said,
// from memory where it can be.
func TestRecentLog(t *testing.T) {
	inner := &countedLog{InmemStore: raft.NewInmemStore()}
	log := &recentLog{LogStore: inner}
	entry := func(index, term uint64, size int) *raft.Log {
		return &raft.Log{Index: index, Term: term, Data: bytes.Repeat([]byte{byte(term)}, size), Extensions: []byte("sum")}
	}
	agree := func(step string, index uint64, reads int) {
		t.Helper()
		var want, got raft.Log
		wantErr := inner.InmemStore.GetLog(index, &want)
		before := inner.reads
		gotErr := log.GetLog(index, &got)
		if !errors.Is(gotErr, wantErr) {
			t.Fatalf("%s: entry %d: %v, want %v", step, index, gotErr, wantErr)
		}
		if d := cmp.Diff(want, got, cmp.Comparer(bytes.Equal)); d != "" {
			t.Fatalf("%s: entry %d: %s", step, index, d)
		}
		if n := inner.reads - before; n != reads {
			t.Fatalf("%s: entry %d took %d reads of the store, want %d", step, index, n, reads)
		}
	}
	store := func(entries ...*raft.Log) {
		t.Helper()
		if err := log.StoreLogs(entries); err != nil {
			t.Fatal(err)
		}
	}

	agree("empty", 0, 1)
	for index := uint64(1); index <= recentEntries+10; index++ {
		store(entry(index, 1, 10))
	}
	agree("newest", recentEntries+10, 0)
	agree("oldest kept", 11, 0)
	agree("too old", 10, 1)

	store(entry(recentEntries+11, 1, recentBytes-10))
	agree("large", recentEntries+11, 0)
	agree("fits beside it", recentEntries+10, 0)
	agree("pushed out by its bytes", recentEntries+9, 1)

	if err := log.DeleteRange(recentEntries+5, recentEntries+11); err != nil {
		t.Fatal(err)
	}
	agree("deleted", recentEntries+5, 1)
	store(entry(recentEntries+5, 2, 10))
	agree("written anew", recentEntries+5, 0)

	inner.full = errors.New("disk full")
	if err := log.StoreLogs([]*raft.Log{entry(recentEntries+6, 2, 10)}); !errors.Is(err, inner.full) {
		t.Fatalf("store on a full disk: %v", err)
	}
	agree("not stored", recentEntries+6, 1)
}

// If this fails, a node keeps the entries of a bulk load in memory, or reads fresh ones from the disk.
func TestRecentEntriesExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inner := &countedLog{InmemStore: raft.NewInmemStore()}
		log := &recentLog{LogStore: inner}
		store := func(first, last uint64, size int) {
			for index := first; index <= last; index++ {
				if err := log.StoreLog(&raft.Log{Index: index, Data: make([]byte, size)}); err != nil {
					t.Fatal(err)
				}
			}
		}
		inMemoryAfter := func(wait time.Duration, want ...uint64) {
			t.Helper()
			time.Sleep(wait)
			synctest.Wait()
			var got []uint64
			for index := range uint64(10) {
				if before := inner.reads; log.GetLog(index, new(raft.Log)) == nil && inner.reads == before {
					got = append(got, index)
				}
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("entries in memory (-want +got):\n%s", diff)
			}
		}

		store(1, 3, lastingBytes/2)
		inMemoryAfter(recentTime-time.Second, 1, 2, 3)
		store(4, 7, lastingBytes/2)
		inMemoryAfter(time.Second, 4, 5, 6, 7)
		inMemoryAfter(recentTime, 6, 7)
		inMemoryAfter(time.Hour, 6, 7)

		store(8, 8, 2*lastingBytes)
		inMemoryAfter(time.Hour, 8)

		// A new leader replaces entries that are about to expire.
		store(9, 9, 1)
		if err := log.DeleteRange(5, 9); err != nil {
			t.Fatal(err)
		}
		store(5, 6, 2*lastingBytes)
		inMemoryAfter(time.Hour, 6)
	})
}
