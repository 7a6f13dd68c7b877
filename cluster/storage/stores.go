// Package storage keeps what Raft must not lose: its log, its term and vote, and its snapshots.
//
// Open returns the Stores of a data directory. Each entry, value and snapshot has a checksum, so
// damage is an error and never a wrong answer. A Watchdog reports calls that hang, because a node
// whose disk hangs must not stay the leader.
package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"github.com/hashicorp/raft-wal/fs"

	"github.com/fencekv/fencekv/internal/sys/bulk"
	"github.com/fencekv/fencekv/internal/sys/dirkeys"
	"github.com/fencekv/fencekv/internal/sys/durable"
)

// ErrDamaged is inside every error about bytes on disk that are not what was written.
var ErrDamaged = errors.New("damaged")

// RejoinAdvice tells the operator what to do with a data directory that must not vote again. Such a node
// may not know whether it has any other members.
const RejoinAdvice = "move the data directory away. If most voters still have their data, rejoin. " +
	"Otherwise, as with a single node, restore a backup into a new cluster"

// Keys in the stable store. Raft has others there.
const (
	keyLogMade   = "fencekv/log-made"  // 1 once this directory has a log
	keyLogEnd    = "fencekv/log-end"   // last index at the last clean stop; 0 while running
	keyLogMask   = "fencekv/log-mask"  // see mask; only in a plain directory
	keyEncrypted = "fencekv/encrypted" // 1; only in an encrypted directory
	keyWALMeta   = "fencekv/wal-meta"  // raft-wal's list of segments, see walMeta
)

// Config says where a node keeps its Raft state.
type Config struct {
	Dir        string        // data directory; created if missing
	StallLimit time.Duration // how long a call of the disk may take; default 5 s, at least 10 ms
	Retain     int           // snapshots kept; default 3, at least 1
	Logger     hclog.Logger  // default: none
	Keys       *dirkeys.Keys // encrypt the log and the snapshots; nil for a plain directory
	StorageLow uint64        // bytes of free space below which the node counts as full, see Room
	Recovering bool          // open the directory even if the node has lost its vote, see EndRecovery

	segmentSize int // bytes of a WAL segment; default 16 MiB. Tests use small ones
}

func (c Config) withDefaults() Config {
	if c.StallLimit == 0 {
		c.StallLimit = 5 * time.Second
	}
	if c.Retain == 0 {
		c.Retain = 3
	}
	if c.Logger == nil {
		c.Logger = hclog.NewNullLogger()
	}
	if c.segmentSize == 0 {
		c.segmentSize = 16 << 20 // with raft-wal's default, 64 MiB, a start takes over a second longer
	}
	return c
}

func (c Config) validate() error {
	switch {
	case c.Dir == "":
		return errors.New("dir is empty")
	case c.StallLimit < 10*time.Millisecond:
		return fmt.Errorf("stall limit is %s, want at least 10ms", c.StallLimit)
	case c.Retain < 1:
		return fmt.Errorf("retain is %d snapshots, want at least 1", c.Retain)
	}
	return nil
}

// raftPath returns the path of a file or directory of Raft state.
func (c Config) raftPath(elem ...string) string {
	return filepath.Join(append([]string{c.Dir, "raft"}, elem...)...)
}

// dirs returns all directories of the layout, the outermost first.
func (c Config) dirs() []string {
	return []string{c.Dir, c.raftPath(), c.raftPath("snapshots"), c.raftPath("wal")}
}

// Stores is everything that Raft keeps on disk. Tests may set the fields to stores in memory.
type Stores struct {
	Log       raft.LogStore
	Stable    raft.StableStore
	Snapshots raft.SnapshotStore

	Watch *Watchdog // over all of them; nil for stores in memory

	Room *Room // for large files on the same disk; may be nil

	SegmentBytes int64 // disk space of each file of Log, however little it holds

	// CheckSpace returns an error unless the disk has space for Log to continue in a new file. It may be nil.
	CheckSpace func() error

	pace      *bulk.Pace                       // may be nil
	snapshots *sealedSnapshots                 // nil for stores in memory
	recent    *recentLog                       // nil for stores in memory
	fault     *firstFault                      // nil for stores in memory
	own       *ownFiles                        // nil for stores in memory
	scrub     func(index uint64) (bool, error) // nil for stores in memory
	close     []func() error                   // steps of Close, run from the last to the first
}

// OnFault calls report once, with the first fault after which the node must not continue: damaged
// bytes, a stalled disk, or a failed write or fsync. A full disk is usually no fault. Report may
// be called from any goroutine, even from inside a call of the stores, so it must not wait for
// Close.
func (s *Stores) OnFault(report func(error)) {
	if s.fault != nil {
		s.fault.notify(report)
	}
}

// CheckFiles names a file that somebody has deleted, moved, emptied or replaced since Open, so that the next start would
// miss it. Call it regularly. Meanwhile a failed change of the log is no fault, because the node may have the last copy
// of the data in its memory.
func (s *Stores) CheckFiles() error { return s.own.check() }

// HasLostDirectory reports whether the directory is gone or somebody else's. No snapshot can then be written.
func (s *Stores) HasLostDirectory() bool { return s.own.checkDir() != nil }

// NeedsSnapshot reports whether the last CheckFiles has only missed files that a new snapshot would make unnecessary.
func (s *Stores) NeedsSnapshot() bool { return s.own != nil && s.own.verdict.Load().incomplete }

// HasLostEntries reports whether the last CheckFiles has found a file of the log emptied or overwritten. Entries
// between the first and the last may then be unreadable, which is no fault.
func (s *Stores) HasLostEntries() bool { return s.own.hasLostEntries() }

// EndReplay frees the log entries that Open has kept in memory. Call it when they are applied.
func (s *Stores) EndReplay() {
	if s.recent != nil {
		s.recent.endReplay()
	}
}

// Close closes the stores after Raft has shut down, and frees the data directory for another
// process. It also records where the log ends. That is how the next start notices if the log was
// cut short in the meantime. If the disk hangs, Close hangs too.
func (s *Stores) Close() error {
	var errs []error
	for _, step := range slices.Backward(s.close) {
		errs = append(errs, step())
	}
	s.close = nil
	s.pace.Flush()
	return errors.Join(errs...)
}

// Open opens the Raft state of a node, or creates it:
//
//	Dir/raft/stable.db   term, vote and our own records; its lock guards the whole directory
//	Dir/raft/last-vote   see lastVoteFile
//	Dir/raft/wal/        the log
//	Dir/raft/snapshots/  the snapshots
//
// It reads everything that Raft is going to read. So damage becomes an error that names the file,
// instead of a panic in Raft.
//
// The error contains bbolt's ErrTimeout if another process uses the directory, and ErrDamaged if
// something is damaged.
func Open(cfg Config) (*Stores, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, fmt.Errorf("store config: %w", err)
	}
	for _, dir := range cfg.dirs() {
		if err := durable.MakeDir(dir); err != nil {
			return nil, err
		}
	}
	return confirmDamage(cfg.raftPath(), func() (*Stores, error) {
		s := &Stores{pace: bulk.NewPace(cfg.raftPath("wal")), SegmentBytes: int64(cfg.segmentSize)}
		if err := s.open(cfg); err != nil {
			return nil, errors.Join(err, s.Close())
		}
		return s, nil
	})
}

func (s *Stores) open(cfg Config) error {
	fault := &firstFault{}
	stable, err := openStable(cfg, fault)
	if err != nil {
		return fmt.Errorf("open stable store: %w", err)
	}
	s.close = append(s.close, stable.Close)
	if err := checkLogPresent(cfg, stable); err != nil {
		return err
	}
	if err := checkSegmentList(cfg, stable); err != nil {
		return err
	}
	if err := checkLastVote(cfg, stable); err != nil {
		return err
	}
	coding, err := loadCoding(cfg, stable)
	if err != nil {
		return err
	}
	watch := newWatchdog(cfg.raftPath(), cfg.StallLimit, fault.raise)
	own, err := openOwnFiles(cfg)
	if err != nil {
		return err
	}
	s.close = append(s.close, own.close)
	stable.file = own.stable
	files := &walFiles{VFS: fs.New(), steps: &watch.logSteps, own: own, pace: s.pace}
	wal, err := openWAL(cfg.raftPath("wal"), stable, cfg, files)
	if err != nil {
		return fmt.Errorf("open log store: %w", err)
	}
	s.close = append(s.close, wal.Close)
	coded := newCodedLog(wal, coding)
	log := &checkedLog{inner: coded, name: cfg.raftPath("wal"), fault: fault}
	snapshots, err := openSnapshots(cfg.raftPath(), cfg.Retain, cfg.Logger.Named("snapshots"))
	if err != nil {
		return fmt.Errorf("open snapshot store: %w", err)
	}
	list, err := walMeta{stable}.Load(log.name)
	if err != nil {
		return err
	}
	scan := &segmentScan{codedLog: coded, dir: log.name, segments: list.Segments}
	s.recent = &recentLog{}
	if err := checkLogReaches(&checkedLog{inner: scan, name: log.name, fault: fault}, stable, snapshots, &s.recent.replay); err != nil {
		return err
	}
	if err := removeUnlistedSegments(cfg, stable, files); err != nil {
		return err
	}
	for _, dir := range cfg.dirs() {
		if err := durable.SyncDir(dir); err != nil {
			return err
		}
	}
	if err := stable.SetUint64([]byte(keyLogMade), 1); err != nil {
		return fmt.Errorf("record that there is a log: %w", err)
	}
	// From now on Raft may cut off the end of the log for good reasons.
	if err := stable.SetUint64([]byte(keyLogEnd), 0); err != nil {
		return fmt.Errorf("void record of log end: %w", err)
	}

	own.snapshots, snapshots.own, log.own, log.files, s.own = snapshots, own, own, files, own
	s.snapshots, snapshots.pace = snapshots, s.pace
	if !cfg.Recovering { // no log is written meanwhile
		s.Room = &Room{dir: cfg.raftPath(), segment: uint64(cfg.segmentSize), mark: cfg.StorageLow, pace: s.pace}
		snapshots.room = s.Room
	}
	own.lostVote = &lostVote{path: cfg.raftPath(lostVoteFile), lastVote: cfg.raftPath(lastVoteFile), own: own, stable: stable}
	stable.lostVote = own.lostVote
	go watch.run()
	s.recent.LogStore = watchedLog{inner: log, watch: watch}
	s.Log = s.recent
	s.Stable = watchedStable{inner: stable, watch: watch}
	s.Snapshots = snapshots
	if cfg.Keys != nil {
		s.Snapshots = encryptedSnapshots{snapshots, cfg.Keys.Files}
	}
	s.Watch = watch
	s.CheckSpace = cfg.checkSpace
	s.scrub = func(index uint64) (bool, error) { return scrub(snapshots, log.name, index) }
	s.close = append(s.close, func() error {
		watch.Stop()
		_ = own.check() // the next start must know of a loss since the last check
		if fault.disarm() {
			return nil
		}
		return recordLogEnd(log, stable)
	})
	s.fault = fault
	fault.arm()
	return nil
}

// checkLogPresent refuses a directory whose log is gone. Otherwise raft-wal would begin a new
// log, and the node would vote as if it had never acknowledged anything. If there is no record of
// a log, the first start has crashed.
func checkLogPresent(cfg Config, stable *checkedStable) error {
	_, err := stable.GetUint64([]byte(keyLogMade))
	if errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read whether there was a log: %w", err)
	}
	present, err := holdsData(cfg.raftPath("wal"), ".wal")
	if err == nil && !present {
		err = fmt.Errorf("%s has lost its log: %w; %s", cfg.raftPath(), ErrDamaged, RejoinAdvice)
	}
	return err
}

// checkLogReaches checks that the log has no gap after the newest readable snapshot, and that it
// still reaches to where it ended at the last clean stop. With a gap, Raft panics at its start
// (hashicorp/raft #85). If the last entries were lost, the node would vote as if it had never
// acknowledged them. It adds the entries that it reads to replay.
//
// A log that ends before the snapshot is deleted. It is left over when a follower is killed while
// it installs a snapshot from the leader: it saves the snapshot first and deletes its log last.
// The next entry comes after the snapshot, and raft-wal accepts no gaps.
func checkLogReaches(log *checkedLog, stable *checkedStable, snapshots *sealedSnapshots, replay *replayCache) error {
	base, err := snapshots.newestReadable()
	if err != nil {
		return err
	}
	first, last, err := log.bounds()
	if err != nil {
		return err
	}
	end, err := stable.GetUint64([]byte(keyLogEnd))
	if err != nil && !errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return fmt.Errorf("read record of log end: %w", err)
	}
	if last < end {
		return fmt.Errorf("log %s ends at entry %d, but ended at %d when the node stopped: %w; %s",
			log.name, last, end, ErrDamaged, RejoinAdvice)
	}
	if newest := snapshots.newest(); newest > max(base, last) {
		return fmt.Errorf("the snapshot of entry %d cannot be read, and log %s no longer has the entries before it: %w; %s",
			newest, log.name, ErrDamaged, RejoinAdvice)
	}
	if last == 0 {
		return nil
	}
	if last < base {
		return log.DeleteRange(first, last)
	}
	if first > base+1 {
		return fmt.Errorf("log %s begins at entry %d and the newest readable snapshot ends at %d, the entries between are gone: %w; %s",
			log.name, first, base, ErrDamaged, RejoinAdvice)
	}
	replay.reserve(last - base)
	var entry raft.Log
	// Raft reads the last entry even if the snapshot covers it.
	for index := min(base+1, last); index <= last; index++ {
		if err := log.read(index, &entry); err != nil {
			if !errors.Is(err, ErrDamaged) {
				err = fmt.Errorf("%w: %w", ErrDamaged, err)
			}
			return fmt.Errorf("read entry %d of log %s (entries %d to %d, snapshot to %d): %w; %s",
				index, log.name, first, last, base, err, RejoinAdvice)
		}
		replay.add(&entry)
	}
	return nil
}

// recordLogEnd records where the log ends. The next start uses it to notice lost entries.
func recordLogEnd(log *checkedLog, stable *checkedStable) error {
	last, err := log.end()
	if err != nil {
		return err
	}
	if err := stable.SetUint64([]byte(keyLogEnd), last); err != nil {
		return fmt.Errorf("record log end: %w", err)
	}
	return nil
}

// firstFault reports the first fault. All others follow from it. Only faults between arm and
// disarm count: before that, Open returns them as errors, and after that the stores are closed.
type firstFault struct {
	mu     sync.Mutex
	armed  bool
	err    error
	report func(error) // nil until OnFault
}

func (f *firstFault) arm() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.armed = true
}

// disarm ends the reports and returns whether there was a fault.
func (f *firstFault) disarm() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.armed = false
	return f.err != nil
}

func (f *firstFault) notify(report func(error)) {
	f.mu.Lock()
	f.report = report
	err := f.err
	f.mu.Unlock()
	if err != nil {
		report(err)
	}
}

func (f *firstFault) raise(err error) {
	f.mu.Lock()
	if !f.armed || f.err != nil {
		f.mu.Unlock()
		return
	}
	f.err = err
	report := f.report
	f.mu.Unlock()
	if report != nil {
		report(err)
	}
}

// raiseUnlessExpected returns err, and raises it unless Raft can deal with it. Raft can deal with
// a full disk: nothing was written, and there may be space later. After any other error nobody
// knows what is on the disk. If an fsync fails, the next one may succeed without writing the lost
// data (Rebello et al., "Can Applications Recover from fsync Failures?", USENIX ATC 2020).
func (f *firstFault) raiseUnlessExpected(err error) error {
	if !isExpected(err) {
		f.raise(err)
	}
	return err
}

func isExpected(err error) bool {
	for _, bearable := range []error{nil, syscall.ENOSPC, syscall.EDQUOT, raftboltdb.ErrKeyNotFound, raft.ErrLogNotFound, errLogEnded} {
		if errors.Is(err, bearable) {
			return true
		}
	}
	return false
}

// holdsData reports whether dir contains a directory, or a file that is not empty, whose name
// ends in suffix.
func holdsData(dir, suffix string) (bool, error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return false, err
	}
	for _, entry := range entries {
		info, err := entry.Info()
		if err != nil {
			return false, err
		}
		if strings.HasSuffix(entry.Name(), suffix) && (entry.IsDir() || info.Size() > 0) {
			return true, nil
		}
	}
	return false, nil
}
