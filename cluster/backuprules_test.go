package cluster

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/sys/keyfile"
	"github.com/fencekv/fencekv/internal/trouble"
	"github.com/fencekv/fencekv/snapshot/backupdir"
)

// backupStory is a node that makes a backup every hour, and keeps two.
type backupStory struct {
	*backups
	t          *testing.T
	dir        string
	store      *fsm.State
	age        time.Duration
	start, now time.Time
	copies     int

	// For the next restart.
	nodeKeys *keyfile.Keys
	offline  *keyfile.Keys // the node gets only the public keys
	opens    *keyfile.Keys // all files, for the checks
}

func newBackupStory(t *testing.T) *backupStory {
	s := &backupStory{t: t, dir: t.TempDir(), start: time.Now().Truncate(time.Second)}
	s.bootstrap("old")
	return s
}

func testBackups(t *testing.T, plan BackupPlan, now *time.Time) *backups {
	return testBackupsWithKeys(t, plan, nil, now)
}

func testBackupsWithKeys(t *testing.T, plan BackupPlan, keys *keyfile.Keys, now *time.Time) *backups {
	return newBackups(Config{Backups: plan, Keys: keys, Parts: Parts{Wall: func() time.Time { return *now }}}, "n1", nil, hclog.NewNullLogger(), trouble.NewSet(t.Context().Done()))
}

func (s *backupStory) bootstrap(cluster string) {
	s.store = fsm.New()
	s.apply("", &fsm.Raise{Level: fsm.KnownLevel()})
	s.apply("", &fsm.FoundCluster{ClusterID: cluster})
	s.restart()
}

func (s *backupStory) restart() {
	count := func(context.Context, string) error { s.copies++; return nil }
	plan := BackupPlan{Dir: s.dir, Interval: time.Hour, Keep: 2, Copy: count, Recipients: s.offline.Recipients()}
	s.backups, s.copies = testBackupsWithKeys(s.t, plan, s.nodeKeys, &s.now), 0
}

func (s *backupStory) apply(id string, op fsm.Op) {
	s.store, _ = s.store.Apply(fsm.Position{Index: s.store.Index() + 1, Term: 1}, fsm.NewCommand(fsm.Request{ID: id}, op))
}

func (s *backupStory) put(key string) { s.apply(key, &fsm.Put{Key: key}) }

func (s *backupStory) restore(image *fsm.State) {
	s.store, _ = s.store.Restored(image, 0, false, fsm.Enforcement{Cause: fsm.CauseRestore})
}

// at takes a step, and expects the files as "cluster@minute" or "cluster@minute.age", followed by the kinds of trouble.
func (s *backupStory) at(minute time.Duration, want ...string) {
	s.t.Helper()
	s.now = s.start.Add(minute * time.Minute)
	s.step(s.t.Context(), s.store, s.age)
	files, err := backupdir.List(s.dir)
	if failed := s.status.Load().Failed; err != nil || failed != "" {
		s.t.Fatal(err, failed)
	}
	var got []string
	for _, f := range files {
		if err := f.Read(s.opens, verifyBackup); err != nil {
			s.t.Fatal(err)
		}
		name := fmt.Sprint(f.ClusterID, "@", f.At.Sub(s.start).Minutes())
		if f.Encrypted {
			name += ".age"
		}
		got = append(got, name)
	}
	for _, c := range s.troubles.Current() {
		got = append(got, c.Name)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		s.t.Fatalf("minute %d (-want +got):\n%s", minute, diff)
	}
}

// If this fails, the cluster that replaces a lost one buries or deletes its backups.
func TestBackupsAfterTotalLoss(t *testing.T) {
	s := newBackupStory(t)
	s.at(0, "backup")
	s.put("a")
	s.at(1, "old@1")
	lost := s.store

	s.bootstrap("new")
	s.at(2, "old@1", "backup", "unrestored")
	s.apply("", &fsm.KeepRecords{Records: []fsm.KeptRecord{{Key: "rollouts/app/canary@records/1", Value: []byte("{}")}}})
	s.at(100, "old@1", "backup", "unrestored")
	if last := s.status.Load().Last; s.copies > 0 || !last.IsZero() {
		t.Fatalf("the new cluster has copied %d files, and claims a backup at %s", s.copies, last)
	}
	s.put("greeting")
	s.at(101, "old@1", "new@101", "unrestored")
	s.restore(lost)
	s.restart() // before it has noticed the restore
	s.at(102, "old@1", "new@101", "new@102")
	s.at(200, "old@1", "new@102", "new@200")

	s.bootstrap("unrelated")
	s.apply("job", &fsm.Acquire{Resource: "job", Holder: "A", TTLMs: 1000})
	s.at(201, "old@1", "new@102", "new@200", "unrelated@201", "unrestored")
	if err := os.Remove(s.foreign); err != nil {
		t.Fatal(err)
	}
	s.at(202, "old@1", "new@102", "unrelated@201", "unrestored")
}

// If this fails, trying one backup deletes the one to try next, or many restores fill the disk.
func TestBackupsAfterRestores(t *testing.T) {
	s := newBackupStory(t)
	s.put("a")
	s.at(0, "old@0")
	s.at(60, "old@0", "old@60")
	s.restore(s.store)
	s.at(61, "old@0", "old@60", "old@61")
	s.restore(s.store)
	s.at(62, "old@0", "old@60", "old@61", "old@62")
	s.restore(s.store)
	s.at(63, "old@60", "old@61", "old@62", "old@63")
	s.at(123, "old@63", "old@123")
}

// If this fails, a node that is cut off passes old data off as a fresh backup, or never saves its last writes.
func TestBackupsOfOutdatedNode(t *testing.T) {
	s := newBackupStory(t)
	s.put("a")
	s.at(0, "old@0")
	s.put("b")
	s.age = 50 * time.Minute
	s.at(60, "old@0", "old@10")
	s.age = 190 * time.Minute
	s.at(200, "old@0", "old@10", "backup")
	s.restart()
	s.age = UnknownAge
	s.at(300, "old@0", "old@10", "backup")
	s.age = 0
	s.at(301, "old@10", "old@301")
}

// If this fails, doctor advises a restore to a node that has only been restarted.
func TestNoRestoreIsAdvisedAfterRestart(t *testing.T) {
	s := newBackupStory(t)
	s.put("a")
	s.at(0, "old@0")
	s.bootstrap("new") // and the entry of the restore is not applied again yet
	s.age = UnknownAge
	s.at(1, "old@0", "backup")
	for _, c := range s.troubles.Current() {
		if said := c.Message + c.Detail + c.Advice; strings.Contains(said, "restore") {
			t.Errorf("the node says %q", said)
		}
	}
}
