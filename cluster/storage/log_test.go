package storage

import (
	"bytes"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
)

func newCheckedLog(inner raft.LogStore) (*checkedLog, *faultRecorder) {
	faults := &faultRecorder{}
	fault := &firstFault{armed: true, report: faults.fatal}
	return &checkedLog{inner: inner, name: "raft/wal", fault: fault}, faults
}

// If this fails, an entry that is damaged on its way to a follower is stored there. The follower
// verifies the leader's checksum when it stores the entry, and whenever it reads it.
func TestChecksumTravels(t *testing.T) {
	leader, leaderFaults := newCheckedLog(raft.NewInmemStore())
	if err := leader.StoreLogs(testEntries(1, 9, 1)); err != nil {
		t.Fatal(err)
	}
	follower, faults := newCheckedLog(raft.NewInmemStore())
	for index := uint64(1); index <= 9; index++ {
		var sent raft.Log
		if err := leader.GetLog(index, &sent); err != nil {
			t.Fatal(err)
		}
		made := bytes.Clone(sent.Extensions)
		if index == 5 {
			sent.Data = bytes.Clone(sent.Data)
			sent.Data[3] ^= 0x10 // on the way
		}
		err := follower.StoreLogs([]*raft.Log{&sent})
		if damaged := index == 5; damaged != errors.Is(err, ErrDamaged) || (!damaged && err != nil) {
			t.Fatalf("entry %d: %v", index, err)
		}
		if !bytes.Equal(sent.Extensions, made) {
			t.Fatalf("entry %d: the follower made a sum of its own", index)
		}
	}
	if err := follower.GetLog(5, new(raft.Log)); err != raft.ErrLogNotFound {
		t.Fatalf("the damaged entry was stored: %v", err)
	}
	all := faults.all()
	if len(all) != 1 || !strings.Contains(all[0].Error(), "entry 5 in log raft/wal") || len(leaderFaults.all()) != 0 {
		t.Fatalf("fatal: %v; at the leader: %v", all, leaderFaults.all())
	}
}

// If this fails, damage to some field of an entry is not noticed, or one damaged entry fills the log
// with reports.
func TestChecksumCovers(t *testing.T) {
	spoils := map[string]func(*raft.Log){
		"term":       func(l *raft.Log) { l.Term++ },
		"type":       func(l *raft.Log) { l.Type ^= 1 },
		"data":       func(l *raft.Log) { l.Data = append(bytes.Clone(l.Data), 0) },
		"index":      func(l *raft.Log) { l.Index++ },
		"no sum":     func(l *raft.Log) { l.Extensions = nil },
		"other sum":  func(l *raft.Log) { l.Extensions = []byte("chunked") },
		"later form": func(l *raft.Log) { l.Extensions = append(bytes.Clone(l.Extensions), 1); l.Extensions[1] = 2 },
	}
	for name, spoil := range spoils {
		t.Run(name, func(t *testing.T) {
			store := raft.NewInmemStore()
			log, faults := newCheckedLog(store)
			if err := log.StoreLogs(testEntries(1, 3, 1)); err != nil {
				t.Fatal(err)
			}
			var entry raft.Log
			if err := store.GetLog(2, &entry); err != nil {
				t.Fatal(err)
			}
			spoil(&entry)
			place := entry.Index
			entry.Index = 2
			if err := store.StoreLog(&entry); err != nil {
				t.Fatal(err)
			}
			entry.Index = place // the in-memory store keeps the pointer
			got := raft.Log{Index: 99}
			for range 2 {
				if err := log.GetLog(2, &got); !errors.Is(err, ErrDamaged) {
					t.Fatalf("read: %v", err)
				}
			}
			if got.Index != 99 {
				t.Fatal("a damaged entry was handed out beside the error")
			}
			if all := faults.all(); len(all) != 1 || !strings.Contains(all[0].Error(), "entry 2 of log raft/wal") {
				t.Fatalf("fatal: %v", all)
			}
			var other raft.Log
			if err := log.GetLog(3, &other); err != nil || !sameEntry(&other, testEntry(3, 1)) {
				t.Fatalf("the sound neighbour: %v", err)
			}
		})
	}
}

// If this fails, an entry that Raft has read changes when Raft reads or deletes another one.
func TestReadEntriesShareNothing(t *testing.T) {
	s := mustOpenStores(t, t.TempDir())
	if err := s.Log.StoreLogs(testEntries(1, 60, 1)); err != nil {
		t.Fatal(err)
	}
	var reused raft.Log
	var kept []raft.Log
	for index := uint64(1); index <= 60; index++ {
		if err := s.Log.GetLog(index, &reused); err != nil {
			t.Fatal(err)
		}
		kept = append(kept, reused)
	}
	if err := s.Log.DeleteRange(1, 60); err != nil {
		t.Fatal(err)
	}
	if err := s.Log.StoreLogs(testEntries(61, 120, 2)); err != nil {
		t.Fatal(err)
	}
	for i := range kept {
		if !sameEntry(&kept[i], testEntry(uint64(i+1), 1)) || verifySum(&kept[i]) != nil {
			t.Fatalf("entry %d changed after it was read", i+1)
		}
	}
}

// panickingStore panics when entry 1 is read, as a library does over bytes it did not expect.
type panickingStore struct{ *raft.InmemStore }

func (s panickingStore) GetLog(index uint64, log *raft.Log) error {
	if index == 1 {
		panic("index out of range")
	}
	return s.InmemStore.GetLog(index, log)
}

func TestLibraryPanicIsDamage(t *testing.T) {
	store := panickingStore{raft.NewInmemStore()}
	log, faults := newCheckedLog(store)
	if err := log.StoreLogs(testEntries(1, 2, 1)); err != nil {
		t.Fatal(err)
	}
	if err := log.GetLog(1, new(raft.Log)); !errors.Is(err, ErrDamaged) || len(faults.all()) != 1 {
		t.Fatalf("read: %v; fatal: %v", err, faults.all())
	}
}

// deletingLog deletes its entries during the first read, which then finds their file closed.
type deletingLog struct{ *raft.InmemStore }

func (l deletingLog) GetLog(index uint64, entry *raft.Log) error {
	if err := l.InmemStore.GetLog(index, entry); err != nil {
		return err
	}
	return errors.Join(os.ErrClosed, l.DeleteRange(index, index))
}

// If this fails, a healthy node stops because it has read an entry just while Raft deleted it.
func TestReadDuringDeletion(t *testing.T) {
	log, faults := newCheckedLog(deletingLog{raft.NewInmemStore()})
	if err := log.StoreLogs(testEntries(1, 1, 1)); err != nil {
		t.Fatal(err)
	}
	if err := log.GetLog(1, new(raft.Log)); !errors.Is(err, raft.ErrLogNotFound) || len(faults.all()) > 0 {
		t.Errorf("the read returns %v, with the faults %v", err, faults.all())
	}
}
