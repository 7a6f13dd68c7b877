package cluster

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/sys/keyfile"
	"github.com/fencekv/fencekv/snapshot/backupdir"
)

func newBackupKey(tb testing.TB) *keyfile.Keys {
	tb.Helper()
	keys, err := keyfile.Generate()
	if err != nil {
		tb.Fatal(err)
	}
	return keys
}

func joinBackupKeys(first, older *keyfile.Keys) *keyfile.Keys {
	return keyfile.New(first.Identities()[0].(*age.X25519Identity), older.Identities()[0].(*age.X25519Identity))
}

// restartQuietly fails the test if the node warns from then on.
func (s *backupStory) restartQuietly() {
	s.restart()
	s.log = hclog.New(&hclog.LoggerOptions{Exclude: func(level hclog.Level, message string, args ...any) bool {
		if level >= hclog.Warn {
			s.t.Error("the node warns:", message, args)
		}
		return true
	}})
}

// If this fails, a node with only a public key fills its disk, or deletes the backups of a lost cluster.
func TestBackupsForOfflineKey(t *testing.T) {
	s := newBackupStory(t)
	s.put("a")
	s.at(0, "old@0")
	s.offline = newBackupKey(t)
	s.opens = s.offline
	s.restartQuietly()
	s.at(1, "old@0", "old@1.age")
	s.at(2, "old@0", "old@1.age")
	s.at(61, "old@1.age", "old@61.age")
	if info, err := os.Stat(s.newest.Path); err != nil || info.Size() != s.status.Load().Bytes || !s.status.Load().Encrypted {
		t.Errorf("the status is %+v, and the file %+v, %v", s.status.Load(), info, err)
	}
	s.restartQuietly()
	s.at(62, "old@61.age", "old@62.age")
	s.restartQuietly() // further restarts don't push the older backups out
	s.at(63, "old@61.age", "old@63.age")
	s.at(123, "old@63.age", "old@123.age")

	s.bootstrap("new")
	s.put("b")
	s.at(124, "old@63.age", "old@123.age", "new@124.age", "unrestored")
}

// If this fails, a restart deletes the last backup before a mistake, and keeps a much older one.
func TestRestartKeepsTheLastBackupOfAnInterval(t *testing.T) {
	s := newBackupStory(t)
	s.put("a")
	s.offline = newBackupKey(t)
	s.opens = s.offline
	s.restart()
	s.at(0, "old@0.age")
	s.restart()
	s.at(50, "old@0.age", "old@50.age")
	s.restart()
	s.at(105, "old@50.age", "old@105.age")
}

// If this fails, each crash during a backup leaves a hidden file forever, which may be plain.
func TestUnfinishedBackupsAreRemoved(t *testing.T) {
	s := newBackupStory(t)
	s.put("a")
	own := "." + backupdir.Name("n1", s.start, 1)
	stays := map[string]bool{own + ".123": false, own + ".age.4": false, own + ".swp": true, "." + backupdir.Name("n2", s.start, 1) + ".123": true}
	for name := range stays {
		if err := os.WriteFile(filepath.Join(s.dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	s.at(0, "old@0")
	for name, want := range stays {
		if _, err := os.Stat(filepath.Join(s.dir, name)); (err == nil) != want {
			t.Errorf("%s: %v, but it should stay: %t", name, err, want)
		}
	}
}

// If this fails, an encrypted node copies a plain file, or its newest backup needs a key that was given up.
func TestBackupsOfEncryptedNode(t *testing.T) {
	s := newBackupStory(t)
	first, second := newBackupKey(t), newBackupKey(t)
	s.put("a")
	s.at(0, "old@0")
	s.nodeKeys, s.opens = first, joinBackupKeys(first, second)
	s.restartQuietly()
	s.plan.Copy = func(_ context.Context, file string) error {
		if !strings.HasSuffix(file, ".fksnap.age") {
			t.Errorf("the node copies %s", file)
		}
		return nil
	}
	s.at(1, "old@0", "old@1.age")
	s.restartQuietly()
	if s.at(2, "old@0", "old@1.age"); s.copies != 1 || s.status.Load().Last.IsZero() {
		t.Errorf("after a restart, the node has made %d copies, and its status is %+v", s.copies, s.status.Load())
	}

	s.nodeKeys = joinBackupKeys(second, first)
	s.restartQuietly()
	s.at(3, "old@1.age", "old@3.age")
	if err := s.newest.Read(first, verifyBackup); err == nil {
		t.Error("the old key opens a new backup")
	}
	s.nodeKeys, s.offline = second, newBackupKey(t)
	s.restartQuietly()
	s.at(4, "old@3.age", "old@4.age")
	for _, keys := range []*keyfile.Keys{second, s.offline} {
		if err := s.newest.Read(keys, verifyBackup); err != nil {
			t.Error(err)
		}
	}

	if err := os.Truncate(s.newest.Path, s.newest.FileBytes-1); err != nil {
		t.Fatal(err)
	}
	s.restart()
	s.now = s.now.Add(time.Minute)
	if s.step(t.Context(), s.store, 0); !s.status.Load().Last.Equal(s.now) {
		t.Errorf("a damaged backup counts: %+v", s.status.Load())
	}
}

// If this fails, a node prunes what a --backup-command has encrypted beside its own files, or warns of it.
func TestBackupsLeaveOthersAgeFiles(t *testing.T) {
	s := newBackupStory(t)
	s.opens = newBackupKey(t)
	s.put("a")
	s.restartQuietly()
	s.at(0, "old@0")
	var file bytes.Buffer
	w, err := age.Encrypt(&file, s.opens.Recipient())
	if err == nil {
		_, err = BackupProtection{}.Write(w, s.store)
	}
	if err != nil || w.Close() != nil || os.WriteFile(s.newest.Path+".age", file.Bytes(), 0o600) != nil {
		t.Fatal("can't make the copy", err)
	}
	s.at(60, "old@0", "old@0.age", "old@60")
	s.at(120, "old@0.age", "old@60", "old@120")
}

// randomStore returns a state with values that can't be compressed.
func randomStore(tb testing.TB, size int) *fsm.State {
	tb.Helper()
	const valueBytes = 1 << 10
	h := fsm.New().Header()
	h.Revision = uint64(size / valueBytes)
	b := fsm.NewBuilder(h)
	for i := range h.Revision {
		v := &fsm.Value{Data: make([]byte, valueBytes), Attributes: &fsm.Attributes{ContentType: "text/plain"}, Version: 1, Revision: i + 1, RequestID: "r"}
		rand.Read(v.Data)
		b.AddEntry(&fsm.Entry{Key: fmt.Sprintf("app/%09d", i), CreateRevision: v.Revision, Now: v})
	}
	state, err := b.State()
	if err != nil {
		tb.Fatal(err)
	}
	return state
}

// during calls look again and again until work returns.
func during(work, look func()) {
	done := make(chan struct{})
	go func() { defer close(done); work() }()
	for {
		select {
		case <-done:
			return
		default:
			look()
		}
	}
}

// If this fails, an encrypted node leaves plain data in the freed blocks of its backup directory.
func TestUnfinishedBackupIsEncrypted(t *testing.T) {
	dir, now, state := t.TempDir(), time.Now(), randomStore(t, 2<<20)
	b := testBackupsWithKeys(t, BackupPlan{Dir: dir, Interval: time.Hour, Keep: 1}, newBackupKey(t), &now)
	for seen := false; !seen && !t.Failed(); now = now.Add(time.Hour) {
		during(func() { b.step(t.Context(), state, 0) }, func() {
			files, _ := filepath.Glob(filepath.Join(dir, "*"))
			for _, file := range files {
				if content, _ := os.ReadFile(file); len(content) > 100 && !t.Failed() {
					seen = seen || strings.HasPrefix(filepath.Base(file), ".")
					if !bytes.HasPrefix(content, []byte("age-encryption.org/v1\n")) {
						t.Errorf("%s begins with %q", file, content[:10])
					}
				}
			}
		})
		if failed := b.status.Load().Failed; failed != "" {
			t.Fatal(failed)
		}
	}
}

// BenchmarkBackupMemory reports the most live memory that writing a backup and reading it back add to the
// store's. It collects garbage all the time, so its times mean nothing.
func BenchmarkBackupMemory(b *testing.B) {
	live := func() uint64 {
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	for _, mib := range []int{32, 512} {
		state := randomStore(b, mib<<20)
		for _, keys := range []*keyfile.Keys{nil, newBackupKey(b)} {
			b.Run(fmt.Sprintf("%dMiB/encrypted=%t", mib, keys != nil), func(b *testing.B) {
				f := backupdir.File{Path: filepath.Join(b.TempDir(), "backup")}
				live() // empties the pools
				before := live()
				peak := before
				for b.Loop() {
					during(func() {
						if err := saveBackup(&f, state, BackupProtection{Recipients: keys.Recipients()}, func(file *os.File) io.Writer { return file }); err != nil {
							b.Error(err)
						}
					}, func() { peak = max(peak, live()) })
				}
				b.ReportMetric(float64(peak-before)/(1<<20), "extra-MiB")
			})
		}
	}
}
