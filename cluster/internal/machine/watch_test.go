package machine

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/watch"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/snapshot"
)

// TestRestoreEndsWatches: a restore ends all watches, even if writes come before and after it in
// the same group of entries. If this fails, watchers get changes that the restore has undone. They
// can watch again from the revision of the restore.
func TestRestoreEndsWatches(t *testing.T) {
	s := NewStore(func(err error) { t.Error(err) }, nil)
	index := uint64(0)
	entry := func(op fsm.Op) *raft.Log {
		index++
		command := fsm.NewCommand(fsm.Request{ID: fmt.Sprint("r", index)}, op)
		return &raft.Log{Index: index, Term: 1, Data: fsm.Encode(command)}
	}
	put := func(value string) *raft.Log { return entry(&fsm.Put{Key: "k", Value: []byte(value)}) }
	s.ApplyBatch([]*raft.Log{put("one"), put("two")})
	var file bytes.Buffer
	if _, err := snapshot.Write(&file, s.State()); err != nil {
		t.Fatal(err)
	}
	w, err := s.Changes.Watch(t.Context(), "", 1)
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	restore := &fsm.Restore{Upload: "u", Parts: 1, Sum: sha256.Sum256(file.Bytes())}
	answers := s.ApplyBatch([]*raft.Log{put("lost"), entry(&fsm.Stage{Upload: "u", Data: file.Bytes()}), entry(restore), put("new")})
	d := answers[2].(*fsm.Decision)
	if d.Code != fsm.Restored {
		t.Fatalf("restore: %+v", d)
	}
	<-w.Ended()
	if events, _, err := w.NewEvents(); !errors.Is(err, watch.ErrRestored) || len(events) > 0 {
		t.Errorf("a watcher from before the restore: %d events, %v", len(events), err)
	}
	for after := range uint64(4) {
		if _, err := s.Changes.Watch(t.Context(), "", after); !errors.Is(err, watch.ErrCompacted) {
			t.Errorf("watch from revision %d, which is before the restore: %v", after, err)
		}
	}
	late, err := s.Changes.Watch(t.Context(), "", d.Revision)
	if err != nil {
		t.Fatal(err)
	}
	defer late.Close()
	events, upTo, err := late.NewEvents()
	if err != nil || len(events) != 1 || events[0].Revision != d.Revision+1 || upTo != d.Revision+1 || string(events[0].Changes[0].Value.Data) != "new" {
		t.Errorf("after the restore: %+v up to %d, %v", events, upTo, err)
	}
}

// If this fails, a watch whose caller has lost its rights continues until the next write.
func TestAccessChangeWakesWatches(t *testing.T) {
	s := NewStore(func(err error) { t.Error(err) }, nil)
	w, err := s.Changes.Watch(t.Context(), "", 0)
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	command := fsm.NewCommand(fsm.Request{Credential: fsm.SocketCredential}, &fsm.ChangeAccess{Control: fsm.SwitchOn})
	s.ApplyBatch([]*raft.Log{{Index: 1, Term: 1, Data: fsm.Encode(command)}})
	select {
	case <-w.Ready():
	case <-time.After(10 * time.Second):
		t.Error("the watch was not woken")
	}
}
