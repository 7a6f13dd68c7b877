package machine

import (
	"crypto/sha256"
	"errors"
	"hash"
	"io"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/snapshot"
)

// imageReader reads the image of a restore while its parts are staged. So each part stops the writes for its
// share of the work, and the restore's own entry only for the rest (BenchmarkRestore).
type imageReader struct {
	first *fsm.Part // tells this upload from a later one with the same ID
	limit int64
	parts int // so far
	sum   hash.Hash
	file  *io.PipeWriter

	done  chan struct{} // closed once the other two are set
	image *fsm.State
	err   error
}

func newImageReader(first *fsm.Part, limit int64) *imageReader {
	from, file := io.Pipe()
	r := &imageReader{first: first, limit: limit, sum: sha256.New(), file: file, done: make(chan struct{})}
	go func() {
		defer close(r.done)
		defer from.Close()
		r.image, _, r.err = snapshot.Read(from, limit)
	}()
	return r
}

// readNew reads the parts that are new since the last call.
func (r *imageReader) readNew(staged []*fsm.Part) {
	for _, p := range staged[r.parts:] {
		r.sum.Write(p.Data)
		_, _ = r.file.Write(p.Data) // fails only if snapshot.Read has
	}
	r.parts = len(staged)
}

// readStaged lets s.image follow the parts that are staged. The caller holds Applying.
func (s *Store) readStaged() {
	staged := s.Batch.Staged()
	if s.image != nil && (len(staged) == 0 || staged[0] != s.image.first) {
		s.dropImage()
	}
	if len(staged) == 0 {
		return
	}
	if s.image == nil {
		s.image = newImageReader(staged[0], s.Batch.ImageLimit())
	}
	s.image.readNew(staged)
}

// dropImage frees what was read of an image. The caller holds Applying.
func (s *Store) dropImage() {
	if s.image != nil {
		s.image.file.CloseWithError(io.ErrClosedPipe)
		<-s.image.done
		s.image = nil
	}
}

// Close ends the goroutine that reads an unfinished upload. No entry may be applied afterwards.
func (s *Store) Close() {
	s.Applying.Lock()
	defer s.Applying.Unlock()
	s.dropImage()
}

// attach adds the image in the staged parts to a restore. The parts are the same on every node. So if the image
// is damaged or too large, the state machine refuses it on all of them. If this build does not know the format of
// the image, the node stops.
func (s *Store) attach(op *fsm.Restore) error {
	if s.image != nil && s.image.limit != s.Batch.ImageLimit() { // only the limit at this entry is the same everywhere
		s.dropImage()
	}
	s.readStaged()
	r := s.image
	if r == nil || [sha256.Size]byte(r.sum.Sum(nil)) != op.Sum {
		return nil
	}
	r.file.Close()
	<-r.done
	s.image = nil
	op.Image, op.TooLarge = r.image, errors.Is(r.err, snapshot.ErrTooLarge)
	if errors.Is(r.err, snapshot.ErrNewer) {
		return r.err
	}
	return nil
}

// apply applies a command, and reads the image that it stages or restores. The caller holds Applying.
func (s *Store) apply(at fsm.Position, c *fsm.Command) (fsm.Decision, error) {
	if op, restores := c.Op.(*fsm.Restore); restores {
		if err := s.attach(op); err != nil {
			return fsm.Decision{}, err
		}
		defer func() { op.Image = nil }() // the decoder keeps op
	}
	d := s.Batch.Apply(at, c)
	if s.image != nil || d.Op == fsm.KindStage {
		s.readStaged()
	}
	return d, nil
}
