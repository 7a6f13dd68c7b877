package frozen

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/snapshot"
	"github.com/fencekv/fencekv/test/kit/everyop"
)

// Log is a list of histories. Each begins with an empty store.
type Log [][]Step

// Step is a log entry, and what the release made of it.
type Step struct {
	At       fsm.Position
	Entry    []byte
	Decision json.RawMessage
	Sum      string // the beginning of State.Sum
	Snapshot []byte `json:",omitempty"` // of the state afterwards, at a few steps
}

// Apply applies a log entry as a node does. The step that it returns has no snapshot.
func Apply(t testing.TB, s *fsm.State, at fsm.Position, entry []byte) (*fsm.State, Step) {
	t.Helper()
	c, err := fsm.Decode(entry)
	if err != nil {
		t.Fatalf("entry %d: %v", at.Index, err)
	}
	if op, ok := c.Op.(*fsm.Restore); ok {
		attachImage(s, op)
	}
	s, d := s.Apply(at, c)
	d.Fingerprint = [32]byte{} // takes much space, and is part of the sum
	for i := range d.Each {
		d.Each[i].Fingerprint = [32]byte{}
	}
	decision, err := json.Marshal(d)
	check(t, err)
	sum := s.Sum()
	return s, Step{At: at, Entry: entry, Decision: decision, Sum: hex.EncodeToString(sum[:6])}
}

func attachImage(s *fsm.State, op *fsm.Restore) {
	var file []byte
	for _, p := range s.Staged() {
		file = append(file, p.Data...)
	}
	if sha256.Sum256(file) != op.Sum {
		return
	}
	image, _, err := snapshot.Read(bytes.NewReader(file), s.ImageLimit())
	if err == nil {
		op.Image = image
	}
	op.TooLarge = errors.Is(err, snapshot.ErrTooLarge)
}

// Snapshot returns the snapshot that this build writes of s.
func Snapshot(t testing.TB, s *fsm.State) []byte {
	t.Helper()
	var file bytes.Buffer
	_, err := snapshot.Write(&file, s)
	check(t, err)
	return file.Bytes()
}

const headSize = 9 // of a snapshot: magic and format

// Records splits a snapshot into its head and its records, each of which begins with its kind. So
// snapshots can be compared even if their compression differs.
func Records(t testing.TB, file []byte) [][]byte {
	t.Helper()
	all := [][]byte{file[:headSize]}
	for rest := decompress(t, file[headSize:]); len(rest) > 0; {
		length, width := binary.Uvarint(rest[1:])
		end := 1 + width + int(length)
		all, rest = append(all, rest[:end]), rest[end:]
	}
	return all
}

// NeedAllRecords fails the test unless each kind of record is in one of the snapshots. except names
// kinds that may be missing.
func NeedAllRecords(t testing.TB, files [][]byte, except ...string) {
	t.Helper()
	var kinds []byte
	for _, file := range files {
		for _, record := range Records(t, file)[1:] {
			kinds = append(kinds, record[0])
		}
	}
	count := 0
	for kind := byte(1); kindName(t, files[0], kind) != ""; kind++ {
		if count++; !slices.Contains(kinds, kind) && !slices.Contains(except, kindName(t, files[0], kind)) {
			t.Errorf("no snapshot has a record of the kind %q", kindName(t, files[0], kind))
		}
	}
	if count < int(slices.Max(kinds)) {
		t.Errorf("found the names of only %d kinds of record", count)
	}
}

// kindName returns the name of a kind of record, or "" if this build has no such kind. Package
// snapshot tells that only in its error about a damaged record.
func kindName(t testing.TB, sample []byte, kind byte) string {
	t.Helper()
	w, err := zstd.NewWriter(nil)
	check(t, err)
	_, err = snapshot.Verify(bytes.NewReader(w.EncodeAll([]byte{kind, 0}, slices.Clone(sample[:headSize]))), snapshot.NoLimit)
	if damaged, ok := errors.AsType[*snapshot.CorruptError](err); ok && !strings.HasPrefix(damaged.Kind, "kind ") {
		return damaged.Kind
	}
	return ""
}

// NeedAllOperations fails the test unless each operation of this build is in one of the log entries.
func NeedAllOperations(t testing.TB, entries [][]byte) {
	t.Helper()
	seen := everyop.Tally{}
	for _, entry := range entries {
		c, err := fsm.Decode(entry)
		check(t, err)
		seen.Add(c.Op)
	}
	seen.Need(t)
}
