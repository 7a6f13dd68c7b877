package storage

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, a node that was killed between a write and its fsync acknowledges the entry after its
// restart, and a power cut then loses it.
func TestKilledBeforeSync(t *testing.T) {
	disk := harness.NewDisk(t, 64)
	open := func(dir string, entries ...uint64) *Stores {
		s, err := Open(Config{Dir: dir})
		must(t, err)
		for _, index := range entries {
			must(t, s.Log.StoreLog(&raft.Log{Index: index, Term: 1, Data: make([]byte, 10_000)}))
		}
		return s
	}
	must(t, open(disk.Path(), 1).Close())
	twin := copyTestDir(t, disk.Path())
	must(t, open(twin, 2).Close())

	// The twin's second entry gets into the log without an fsync.
	segments, _ := fs.Glob(os.DirFS(twin), "raft/wal/*.wal")
	longer, err := os.ReadFile(filepath.Join(twin, segments[0]))
	must(t, err)
	file, err := os.OpenFile(filepath.Join(disk.Path(), segments[0]), os.O_WRONLY, 0)
	must(t, err)
	_, err = file.Write(longer[:30_000])
	must(t, errors.Join(err, file.Close()))

	for _, when := range []string{"restart", "power cut"} {
		s := open(disk.Path())
		if last, err := s.Log.LastIndex(); last != 2 {
			t.Errorf("after the %s, the log ends at %d, want 2: %v", when, last, err)
		}
		disk.Cut()
		_ = s.Close() // fails without power
		disk.Restore()
	}
}

// If this fails, each small write also commits the journal of the file system, or a power cut loses it.
func TestSmallWriteFlushesOnce(t *testing.T) {
	const writes = 100
	disk := harness.NewDisk(t, 64)
	s, err := Open(Config{Dir: disk.Path()})
	must(t, err)
	must(t, s.Log.StoreLog(testEntry(1, 1))) // this one also saves the new segment
	before := disk.Flushes()
	for index := range uint64(writes) {
		awaitKernelTick(t)
		must(t, s.Log.StoreLog(&raft.Log{Index: index + 2, Term: 1, Data: make([]byte, 256)}))
	}
	flushes := disk.Flushes() - before
	t.Logf("%d flushes for %d writes", flushes, writes)
	if flushes < writes || flushes > writes*3/2 {
		t.Error("want little more than one for each")
	}
	disk.Cut()
	_ = s.Close() // fails without power
	disk.Restore()
	if last, err := mustOpenStores(t, disk.Path()).Log.LastIndex(); last != writes+1 {
		t.Errorf("after a power cut, the log ends at %d, want %d: %v", last, writes+1, err)
	}
}

// awaitKernelTick returns once the next write would give a file a new time.
func awaitKernelTick(t *testing.T) {
	read := func() (now unix.Timespec) {
		must(t, unix.ClockGettime(unix.CLOCK_REALTIME_COARSE, &now))
		return now
	}
	before := read()
	harness.Await(t, "a tick of the kernel", func() bool { return read() != before })
}

// If this fails, a node whose disk was full while it emptied its log acknowledges entries that are gone
// at its next start.
func TestDeleteOnFullDisk(t *testing.T) {
	disk := harness.NewDisk(t, 64)
	s, err := Open(Config{Dir: disk.Path()})
	must(t, err)
	faults := &faultRecorder{}
	s.OnFault(faults.fatal)
	must(t, s.Log.StoreLogs(testEntries(1, 10, 1)))
	disk.Fill(1)
	if s.Log.DeleteRange(1, 10) == nil {
		t.Error("there was room for a new segment")
	}
	disk.Empty()
	if err := s.Log.StoreLog(testEntry(11, 1)); err == nil || len(faults.all()) == 0 {
		t.Errorf("the node continues: %v", err)
	}
	must(t, s.Close())
	must(t, mustOpenStores(t, disk.Path()).Log.StoreLog(testEntry(11, 1)))
}

// If this fails, a snapshot that has filled the disk keeps it full until the next start.
func TestSnapshotOnFullDisk(t *testing.T) {
	disk := harness.NewDisk(t, 64)
	s := mustOpenStores(t, disk.Path())
	_, trans := raft.NewInmemTransport("n1")
	sink, err := s.Snapshots.Create(1, 1, 1, raft.Configuration{}, 1, trans)
	must(t, err)
	for part := make([]byte, 1<<20); err == nil; {
		_, err = sink.Write(part)
	}
	if !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("the snapshot ends with %v", err)
	}
	_ = sink.Cancel() // which repeats that
	if left, err := os.ReadDir(filepath.Join(disk.Path(), "raft", "snapshots")); len(left) > 0 || err != nil {
		t.Errorf("%v is left: %v", left, err)
	}
	if free := disk.Free(); free < 16<<20 {
		t.Errorf("only %d bytes are free", free)
	}
	must(t, s.Close())
	runtime.KeepAlive(sink)
	runtime.GC() // closes the file that Raft has left open, so that the disk can be unmounted
}

// If this fails, a snapshot, backup or upload takes the space of the log, or a backup elsewhere fails for a full log.
func TestLargeFilesLeaveRoom(t *testing.T) {
	const segment, mark = 1 << 20, 10 << 20
	disk := harness.NewDisk(t, 48)
	s, err := Open(Config{Dir: disk.Path(), StorageLow: mark, segmentSize: segment})
	must(t, err)
	defer s.Close()
	// write returns the free space at the first failure.
	write := func(w io.Writer) (free int64, err error) {
		for i, part := 0, make([]byte, 64<<10); i < 1000 && err == nil; i++ {
			_, err = w.Write(part)
		}
		return disk.Free(), err
	}

	_, trans := raft.NewInmemTransport("n1")
	sink, err := s.Snapshots.Create(1, 1, 1, raft.Configuration{}, 1, trans)
	must(t, err)
	if free, err := write(sink); err == nil || free < 3*segment-64<<10 || free > 5*segment {
		t.Errorf("a snapshot leaves %d bytes: %v", free, err)
	}
	must(t, sink.Cancel())

	beside, err := os.Create(filepath.Join(disk.Path(), "backup"))
	must(t, err)
	defer beside.Close()
	if free, err := write(s.Room.BackupWriter(beside, 0, 0, 0)); err == nil || free < mark || free > mark+3*segment {
		t.Errorf("a backup leaves %d bytes: %v", free, err)
	}
	must(t, s.Room.CheckSnapshot(4<<20))
	if s.Room.CheckSnapshot(12<<20) == nil {
		t.Error("a snapshot that is larger than the free space fits")
	}

	must(t, beside.Truncate(0))
	sink, err = s.Snapshots.Create(1, 2, 1, raft.Configuration{}, 1, trans)
	must(t, err)
	during, err := os.Create(filepath.Join(disk.Path(), "during"))
	must(t, err)
	defer during.Close()
	if free, err := write(s.Room.BackupWriter(during, 6<<20, 0, 0)); err == nil || free < mark+6<<20 {
		t.Errorf("while a snapshot is written, a backup leaves %d bytes: %v", free, err)
	}
	must(t, sink.Cancel())

	must(t, during.Truncate(0))
	upload, err := os.Create(filepath.Join(disk.Path(), "upload"))
	must(t, err)
	defer upload.Close()
	free, err := write(s.Room.UploadWriter(upload))
	if size, _ := upload.Seek(0, io.SeekCurrent); err == nil || free-size < mark-segment {
		t.Errorf("an upload of %d bytes leaves %d for its copy in the log: %v", size, free, err)
	}

	disk.Fill(1)
	elsewhere, err := os.Create(filepath.Join(t.TempDir(), "backup"))
	must(t, err)
	defer elsewhere.Close()
	if _, err := write(s.Room.BackupWriter(elsewhere, 0, 0, 0)); err != nil {
		t.Errorf("a backup on another disk: %v", err)
	}
}

// If this fails, a node accepts large writes on a full disk, refuses them for good, or loses the small ones that still fit.
func TestAppendOnFullDisk(t *testing.T) {
	disk := harness.NewDisk(t, 16)
	cfg := Config{Dir: disk.Path(), segmentSize: 1 << 20}
	s, err := Open(cfg)
	must(t, err)
	faults := &faultRecorder{}
	s.OnFault(faults.fatal)
	must(t, s.CheckSpace())
	disk.Fill(0)
	if s.Log.StoreLog(&raft.Log{Index: 1, Term: 1, Data: make([]byte, 2<<20)}) == nil || s.CheckSpace() == nil {
		t.Error("the full disk has space")
	}
	must(t, s.Log.StoreLog(testEntry(1, 2)))
	disk.Empty()
	must(t, errors.Join(s.CheckSpace(), s.Close()))
	if len(faults.all()) > 0 {
		t.Errorf("the node stops: %v", faults.all())
	}
	s, err = Open(cfg)
	must(t, err)
	var entry raft.Log
	must(t, errors.Join(s.Log.GetLog(1, &entry), s.Close()))
	if entry.Term != 2 {
		t.Errorf("the log has an entry of term %d, want 2", entry.Term)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
