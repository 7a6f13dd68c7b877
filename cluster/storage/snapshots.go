package storage

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/internal/sys/bulk"
	"github.com/fencekv/fencekv/internal/sys/durable"
)

// snapshotTmp ends the name of a snapshot directory that Raft is still writing.
const snapshotTmp = ".tmp"

// snapshotSealFile has the checksum that snapshotSeal computes.
const snapshotSealFile = "meta.crc"

// sealedSnapshots is Raft's file snapshot store with a checksum for meta.json, which has none. A
// flipped bit there would give the snapshot another index, term or membership. The checksum file
// is written while the directory still has its temporary name, so every finished snapshot has
// one. The content in state.bin has checksums of its own.
type sealedSnapshots struct {
	inner  *raft.FileSnapshotStore
	dir    string // …/snapshots
	logger hclog.Logger
	own    *ownFiles // nil until the stores are open, like pace and room
	pace   *bulk.Pace
	room   *Room
}

// openSnapshots opens base/snapshots and removes snapshots that a crash has left unfinished.
func openSnapshots(base string, retain int, logger hclog.Logger) (*sealedSnapshots, error) {
	inner, err := raft.NewFileSnapshotStoreWithLogger(base, retain, logger)
	if err != nil {
		return nil, err
	}
	s := &sealedSnapshots{inner: inner, dir: filepath.Join(base, "snapshots"), logger: logger}
	if err := durable.MakeDir(s.dir); err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		if !entry.IsDir() || !strings.HasSuffix(entry.Name(), snapshotTmp) {
			continue
		}
		logger.Info("removing unfinished snapshot", "name", entry.Name())
		if err := os.RemoveAll(filepath.Join(s.dir, entry.Name())); err != nil {
			return nil, fmt.Errorf("remove unfinished snapshot: %w", err)
		}
	}
	return s, nil
}

// Create implements raft.SnapshotStore.
func (s *sealedSnapshots) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, trans raft.Transport,
) (raft.SnapshotSink, error) {
	if err := s.own.checkDir(); err != nil { // Raft would make the directory again
		return nil, err
	}
	sink, err := s.inner.Create(version, index, term, configuration, configurationIndex, trans)
	if err != nil {
		return nil, err
	}
	seal, err := snapshotSeal(&raft.SnapshotMeta{
		ID: sink.ID(), Version: version, Index: index, Term: term,
		Configuration: configuration, ConfigurationIndex: configurationIndex,
	})
	dir := filepath.Join(s.dir, sink.ID()+snapshotTmp)
	if err == nil {
		err = durable.WriteFile(filepath.Join(dir, snapshotSealFile), 0o600, func(file *os.File) error {
			_, err := file.WriteString(seal)
			return err
		})
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("seal snapshot: %w", err), sink.Cancel())
	}
	if sink, err = s.paceSink(sink, dir); err != nil {
		return nil, err
	}
	summed := summedSink{sink, dir, crc32.New(castagnoli)}
	return &notedSink{SnapshotSink: summed, own: s.own, file: snapshotFile{index, filepath.Join(s.dir, sink.ID())}}, nil
}

// notedSink lets ownFiles watch a snapshot from its first moment.
type notedSink struct {
	raft.SnapshotSink
	own   *ownFiles
	file  snapshotFile
	ended bool // after that, Raft's sink reports a success whatever has happened
}

// Close implements io.Closer.
func (s *notedSink) Close() error {
	err := s.SnapshotSink.Close()
	if err == nil && !s.ended {
		s.own.noteSnapshot(s.file)
	}
	s.ended = true
	return err
}

// Cancel implements raft.SnapshotSink.
func (s *notedSink) Cancel() error {
	s.ended = true
	return s.SnapshotSink.Cancel()
}

// List implements raft.SnapshotStore. It leaves out snapshots with a damaged meta.json, and logs
// them.
func (s *sealedSnapshots) List() ([]*raft.SnapshotMeta, error) {
	all, err := s.inner.List()
	if err != nil {
		return nil, err
	}
	var sound []*raft.SnapshotMeta
	for _, meta := range all {
		if err := s.verifySeal(meta); err != nil {
			s.logger.Error("snapshot left out", "error", err)
			continue
		}
		sound = append(sound, meta)
	}
	return sound, nil
}

// Open implements raft.SnapshotStore. It verifies the whole snapshot.
func (s *sealedSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	state := filepath.Join(s.dir, id, "state.bin")
	meta, content, err := s.openSummed(id)
	if err != nil {
		return nil, nil, fmt.Errorf("open snapshot %s: %w", state, err)
	}
	err = s.verifySeal(meta)
	if err == nil && meta.ID != id {
		err = fmt.Errorf("snapshot %s says it is %q: %w", filepath.Join(s.dir, id), meta.ID, ErrDamaged)
	}
	if err == nil {
		err = verifySize(state, meta.Size)
	}
	if err != nil {
		return nil, nil, errors.Join(err, content.Close())
	}
	return meta, content, nil
}

// newestReadable returns the index of the snapshot that Raft will start from, or 0 if there are
// no snapshots. If there are some and none can be read, that is an error: the log before them is
// gone.
func (s *sealedSnapshots) newestReadable() (uint64, error) {
	listed, err := s.List()
	if err != nil {
		return 0, fmt.Errorf("list snapshots: %w", err)
	}
	var faults []error
	for _, meta := range listed {
		_, content, err := s.Open(meta.ID)
		if err == nil {
			return meta.Index, content.Close()
		}
		s.logger.Error("snapshot cannot be read", "error", err)
		faults = append(faults, err)
	}
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return 0, fmt.Errorf("list snapshots: %w", err)
	}
	for _, entry := range entries {
		if entry.IsDir() {
			faults = append(faults, fmt.Errorf("no snapshot in %s can be read, %s among them: %w; %s",
				s.dir, entry.Name(), ErrDamaged, RejoinAdvice))
			return 0, errors.Join(faults...)
		}
	}
	return 0, nil
}

// newest returns the index of the newest snapshot, even if it cannot be read.
func (s *sealedSnapshots) newest() uint64 {
	newest := uint64(0)
	for _, index := range s.finished() {
		newest = max(newest, index)
	}
	return newest
}

// snapshotFile is the directory of a snapshot that ends at index.
type snapshotFile struct {
	index uint64
	dir   string
}

// newestPresent returns the newest snapshot that has all its files, or the zero value. Unlike newest, it reports a
// directory that can't be read.
func (s *sealedSnapshots) newestPresent() (newest snapshotFile, err error) {
	entries, err := os.ReadDir(s.dir)
	if err != nil && !isGone(err) {
		return newest, err
	}
	for dir, index := range s.finishedAmong(entries) {
		if index > newest.index && checkSnapshotFiles(dir) == nil {
			newest = snapshotFile{index, dir}
		}
	}
	return newest, nil
}

// checkSnapshotFiles names a file of a snapshot that is gone, or has lost a part. An error of the disk proves nothing.
func checkSnapshotFiles(dir string) error {
	var meta raft.SnapshotMeta
	if encoded, err := os.ReadFile(filepath.Join(dir, "meta.json")); err == nil && json.Unmarshal(encoded, &meta) != nil {
		return fmt.Errorf("%s was emptied or overwritten", filepath.Join(dir, "meta.json"))
	}
	for _, file := range []struct {
		name      string
		leastSize int64
	}{{"state.bin", meta.Size}, {"meta.json", 1}, {snapshotSealFile, 1}} {
		path := filepath.Join(dir, file.name)
		switch info, err := os.Stat(path); {
		case isGone(err):
			return fmt.Errorf("%s is gone", path)
		case err == nil && info.Size() < file.leastSize:
			return fmt.Errorf("%s was emptied or overwritten", path)
		}
	}
	return nil
}

func (s *sealedSnapshots) verifySeal(meta *raft.SnapshotMeta) error {
	dir := filepath.Join(s.dir, filepath.Base(meta.ID))
	want, err := os.ReadFile(filepath.Join(dir, snapshotSealFile))
	if err != nil {
		return fmt.Errorf("read seal of snapshot: %w", err)
	}
	got, err := snapshotSeal(meta)
	if err != nil {
		return err
	}
	if string(want) != got {
		return fmt.Errorf("%s is not what was written: %w", filepath.Join(dir, "meta.json"), ErrDamaged)
	}
	return nil
}

// snapshotSeal computes a checksum of what meta.json says. It leaves out the size and checksum of
// the content, which the content itself confirms, and the list of peers, which is only used by an
// older version. It names the fields one by one, so that the checksum stays the same if a later
// Raft adds fields.
func snapshotSeal(meta *raft.SnapshotMeta) (string, error) {
	type server struct {
		Suffrage int
		ID       string
		Address  string
	}
	sealed := struct {
		ID                              string
		Version                         int
		Index, Term, ConfigurationIndex uint64
		Servers                         []server
	}{meta.ID, int(meta.Version), meta.Index, meta.Term, meta.ConfigurationIndex, nil}
	for _, s := range meta.Configuration.Servers {
		sealed.Servers = append(sealed.Servers, server{int(s.Suffrage), string(s.ID), string(s.Address)})
	}
	encoded, err := json.Marshal(sealed)
	if err != nil {
		return "", fmt.Errorf("encode snapshot meta: %w", err)
	}
	return fmt.Sprintf("%08x", crc32.Checksum(encoded, castagnoli)), nil
}

func verifySize(path string, want int64) error {
	info, err := os.Stat(path)
	if err != nil {
		return fmt.Errorf("read size of snapshot: %w", err)
	}
	if info.Size() != want {
		return fmt.Errorf("%s has %d bytes, meta.json says %d: %w", path, info.Size(), want, ErrDamaged)
	}
	return nil
}
