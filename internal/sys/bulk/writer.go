package bulk

import (
	"io"
	"os"
	"time"
)

// Bounds of the bytes that a writer gives the disk in one step. The largest piece is a full group of log entries.
const (
	leastPiece   = 512 << 10
	largestPiece = 4 << 20
)

// Writer writes to w, which leads to file, and lets the disk take each piece before the next. Otherwise the kernel
// would collect them all. The file still needs its own sync.
//
// It first waits for the space of deleted files. So they can't pile up, however slowly the disk frees them.
func (p *Pace) Writer(w io.Writer, file *os.File) io.Writer {
	if !p.sharesDisk(file.Name()) {
		return w
	}
	p.Flush()
	return p.newWriter(w, func() error { return writeBack(file) })
}

func (p *Pace) newWriter(w io.Writer, writeBack func() error) *writer {
	total, _ := p.logged()
	paced := &writer{w: w, writeBack: writeBack, pace: p, logged: total}
	paced.beginPiece()
	return paced
}

type writer struct {
	w         io.Writer
	writeBack func() error
	pace      *Pace
	err       error // stays, because the kernel may report it only once

	// Of the current piece.
	size, filled int
	began        time.Time
	logged       int64 // the log's total at that time
}

// Write implements io.Writer.
func (w *writer) Write(b []byte) (written int, err error) {
	for written < len(b) && w.err == nil {
		var n int
		n, w.err = w.w.Write(b[written:min(len(b), written+w.size-w.filled)])
		written, w.filled = written+n, w.filled+n
		if w.filled == w.size && w.err == nil {
			w.err = w.writeBack()
			w.pace.rest(w.began, int64(w.size))
			w.beginPiece()
		}
	}
	return written, w.err
}

// beginPiece makes the piece as large as what the log has written during the last one. So the file keeps up even on a
// disk that has no time left, where the two take turns.
func (w *writer) beginPiece() {
	total, perSecond := w.pace.logged()
	w.size = largestPiece
	if perSecond > 0 {
		w.size = int(min(max(total-w.logged, leastPiece), largestPiece))
	}
	w.filled, w.began, w.logged = 0, time.Now(), total
}
