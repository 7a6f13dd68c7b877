package terraform

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/klauspost/compress/gzip"

	"github.com/fencekv/fencekv/fsm"
)

const (
	maxPartBytes = 256 << 10

	// maxParts lets one transaction check the parts of one version and delete those of two others.
	maxParts = fsm.MaxTxnOps / 4

	// uploadBytes is how much of a state goes into one log entry. Other writes wait behind it.
	uploadBytes = 1 << 20
)

// folder says where the parts of a version are.
type folder struct {
	Name  string `json:"name"` // a hash of the parts, so a key of a part can have only one value
	Parts int    `json:"parts"`
}

func folderOf(parts [][]byte) folder {
	sum := sha256.New()
	for _, part := range parts {
		fmt.Fprintln(sum, len(part))
		sum.Write(part)
	}
	return folder{Name: fmt.Sprintf("%.16x", sum.Sum(nil)), Parts: len(parts)}
}

func (b Backend) partsPrefix() string { return b.Resource + "parts/" }

func (b Backend) partKey(f folder, i int) string {
	return fmt.Sprintf("%s%s/%03d", b.partsPrefix(), f.Name, i)
}

// compress returns the parts of a state, each at most maxValue bytes long.
func compress(state []byte, maxValue int64) ([][]byte, error) {
	packed := partWriter{size: int(min(maxValue, maxPartBytes))}
	w := gzip.NewWriter(&packed)
	w.Write(state) // Close returns its error too
	if w.Close() != nil {
		return nil, invalid("body", "needs more than %d parts of %d bytes. Raise --max-value", maxParts, packed.size)
	}
	return packed.parts, nil
}

// partWriter cuts a stream into parts. One growing buffer would need long copies. Go can't interrupt
// those, so a garbage collection could stall the node until they end.
type partWriter struct {
	size  int
	parts [][]byte
}

// Write fails if it needs more than maxParts.
func (w *partWriter) Write(b []byte) (written int, err error) {
	for written < len(b) {
		if n := len(w.parts); n == 0 || len(w.parts[n-1]) == w.size {
			if n == maxParts {
				return written, io.ErrShortWrite
			}
			w.parts = append(w.parts, make([]byte, 0, w.size))
		}
		last := &w.parts[len(w.parts)-1]
		n := min(len(b)-written, w.size-len(*last))
		*last = append(*last, b[written:written+n]...)
		written += n
	}
	return written, nil
}

// decompress returns the state that the parts contain.
func decompress(parts [][]byte) (io.Reader, error) {
	readers := make([]io.Reader, len(parts))
	for i, part := range parts {
		readers[i] = bytes.NewReader(part)
	}
	r, err := gzip.NewReader(io.MultiReader(readers...))
	if err != nil {
		return nil, ErrDamaged
	}
	return r, nil
}

// readParts returns the parts of a version, if they still are what was written.
func (b Backend) readParts(s *fsm.State, v version) ([][]byte, error) {
	parts, size := make([][]byte, v.Folder.Parts), int64(0)
	for i := range parts {
		parts[i], _ = readKey(s, b.partKey(v.Folder, i))
		size += int64(len(parts[i]))
	}
	// Callers limit their work by v.Size, so don't hash much more than that. gzip adds far less.
	if size > 2*v.Size+1024 || folderOf(parts) != v.Folder {
		return nil, ErrDamaged
	}
	return parts, nil
}

// nextParts returns the puts for the next few parts that s lacks.
func (b Backend) nextParts(s *fsm.State, f folder, parts [][]byte) (puts []fsm.Op) {
	size := 0
	for i, part := range parts {
		stored, unchanged := readKey(s, b.partKey(f, i))
		if bytes.Equal(stored, part) {
			continue
		}
		if size += len(part); size > uploadBytes {
			break
		}
		// Without the copy, the store could keep the memory of a full part for a short one.
		puts = append(puts, &fsm.Put{Key: b.partKey(f, i), Value: bytes.Clone(part), If: unchanged})
	}
	return puts
}

// unusedParts returns the deletes for parts that none of the versions uses.
func (b Backend) unusedParts(s *fsm.State, versions []version) []fsm.Op {
	return deletesUnder(s, b.partsPrefix(), func(rest string) bool {
		name, _, _ := strings.Cut(rest, "/")
		return !slices.ContainsFunc(versions, func(v version) bool { return v.Folder.Name == name })
	})
}

// deletesUnder returns the deletes for the keys under prefix that match, up to half a transaction.
func deletesUnder(s *fsm.State, prefix string, match func(rest string) bool) (deletes []fsm.Op) {
	for e := range s.Entries(prefix, "") {
		if len(deletes) == 2*maxParts {
			break
		}
		if !e.Now.Deleted && match(e.Key[len(prefix):]) {
			deletes = append(deletes, &fsm.Delete{Key: e.Key})
		}
	}
	return deletes
}
