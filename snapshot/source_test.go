package snapshot_test

import (
	"bytes"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/snapshot"
)

func stateThatBegan(t *testing.T, level, first uint64) *fsm.State {
	t.Helper()
	b := fsm.NewBuilder(fsm.Header{Level: level, Revision: 9, Settings: fsm.DefaultSettings()})
	b.SetFirstRevision(first)
	s, err := b.State()
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// If this fails, a node takes the revisions of an earlier cluster for its own after a restart.
func TestFirstRevision(t *testing.T) {
	read, _, err := snapshot.Read(bytes.NewReader(written(t, stateThatBegan(t, fsm.Level7, 9))), snapshot.NoLimit)
	if err != nil {
		t.Fatal(err)
	}
	if got := read.FirstRevision(); got != 9 {
		t.Errorf("the first revision is %d, want 9", got)
	}
	wantCorrupt(t, "in format 6", written(t, stateThatBegan(t, fsm.Level6, 9)))
	wantCorrupt(t, "a revision to come", written(t, stateThatBegan(t, fsm.Level7, 10)))
}

// If this fails, a restore can't tell that a cluster was encrypted, or the release before can't read
// a backup that was made before the upgrade was finalized.
func TestMarkOfEncryptedCluster(t *testing.T) {
	for level, wantMark := range map[uint64]bool{fsm.Level6: false, fsm.Level7: true} {
		s := stateThatBegan(t, level, 0)
		var marked, unmarked bytes.Buffer
		wrote, err := snapshot.WriteMarkedBackup(&marked, s)
		if err != nil {
			t.Fatal(err)
		}
		if info, err := snapshot.WriteBackup(&unmarked, s); err != nil || info.EncryptedSource {
			t.Errorf("level %d: the backup of a plain cluster is %+v: %v", level, info, err)
		}
		if differs := !bytes.Equal(marked.Bytes(), unmarked.Bytes()); differs != wantMark {
			t.Errorf("level %d: the files differ: %t", level, differs)
		}
		info, err := snapshot.Verify(&marked, snapshot.NoLimit)
		if err != nil || info != wrote || info.EncryptedSource != wantMark {
			t.Errorf("level %d: wrote %+v, and read %+v: %v", level, wrote, info, err)
		}
	}
}

// If this fails, a node forgets at a restart that a principal is newer than a value with its name.
func TestCreationOfPrincipal(t *testing.T) {
	createdAt := func(level, revision uint64) []byte {
		b := fsm.NewBuilder(fsm.Header{Level: level, Revision: 9, Settings: fsm.DefaultSettings()})
		b.AddPrincipal(&fsm.Principal{Name: "ci"})
		b.SetCreatedAt("ci", revision)
		s, err := b.State()
		if err != nil {
			t.Fatal(err)
		}
		return written(t, s)
	}
	read, _, err := snapshot.Read(bytes.NewReader(createdAt(fsm.Level7, 8)), snapshot.NoLimit)
	if err != nil {
		t.Fatal(err)
	}
	if got := read.CreatedAt("ci"); got != 8 {
		t.Errorf("ci was created at revision %d, want 8", got)
	}
	wantCorrupt(t, "in format 6", createdAt(fsm.Level6, 8))
	wantCorrupt(t, "a revision to come", createdAt(fsm.Level7, 10))
}
