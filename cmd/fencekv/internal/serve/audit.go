package serve

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fencekv/fencekv/fsm"
)

// gapReported is how long a node reports that it has dropped lines. The alert lasts as long.
const gapReported = 10 * time.Minute

// addAuditReads parses secrets/,terraform/
func (c *serveConfig) addAuditReads(list string) error {
	for prefix := range strings.SplitSeq(list, ",") {
		prefix = strings.TrimSpace(prefix)
		switch wrong := fsm.ResourceProblem(prefix); {
		case prefix == "/":
			prefix = ""
		case wrong != "":
			return fmt.Errorf("the prefix %q %s\nGive a prefix such as secrets/, or / for all keys", prefix, wrong)
		case strings.Contains(prefix, "*"):
			return fmt.Errorf("the prefix %q has a *, but wildcards don't work here\nName each prefix, or give the part before the *", prefix)
		}
		if !slices.Contains(c.auditReads, prefix) {
			c.auditReads = append(c.auditReads, prefix)
		}
	}
	return nil
}

// auditLog is the file of --audit-log. Changes, refusals, reads and writes each have their own queue. So however
// many lines there are of one kind, they push out none of another.
type auditLog struct {
	changes, refusals, reads, writes *logQueue
	out                              *auditOutput

	// Owned by checkComplete.
	knownDropped uint64
	droppedAt    time.Time
}

// newAuditLog returns the audit log at path, or on stdout if path is "-". The lines that can't be written there
// go to ownLog.
func newAuditLog(path string, stdout, ownLog io.Writer) *auditLog {
	out := &auditOutput{target: stdout, ownLog: ownLog}
	if path != "-" {
		out.target = &rotatedFile{path: path}
	}
	queue := func() *logQueue {
		return newLogQueue(out, func(dropped uint64) []byte { return gapLine("lines_dropped", dropped) })
	}
	return &auditLog{changes: queue(), refusals: queue(), reads: queue(), writes: queue(), out: out}
}

// gapLine stands for lines that the audit log lacks.
func gapLine(code string, lines uint64) []byte {
	return fmt.Appendf(nil, `{"at":%q,"code":%q,"lines":%d}`+"\n", time.Now().UTC().Format(time.RFC3339Nano), code, lines)
}

// open returns an error while the lines would go to the node's own log.
func (l *auditLog) open() error {
	l.out.mu.Lock()
	defer l.out.mu.Unlock()
	if err := l.out.resume(); err != nil {
		return fmt.Errorf("--audit-log: %w", err)
	}
	return nil
}

// Change implements httpapi.AuditLog.
func (l *auditLog) Change(line []byte) { _, _ = l.changes.Write(line) }

// Refusal implements httpapi.AuditLog.
func (l *auditLog) Refusal(line []byte) { _, _ = l.refusals.Write(line) }

// Read is httpapi.Config.LogRead.
func (l *auditLog) Read(line []byte) { _, _ = l.reads.Write(line) }

// Written is httpapi.Config.LogWrite.
func (l *auditLog) Written(line []byte) { _, _ = l.writes.Write(line) }

// Dropped implements httpapi.AuditLog.
func (l *auditLog) Dropped() uint64 {
	return l.changes.dropped.Load() + l.refusals.dropped.Load() + l.reads.dropped.Load() + l.writes.dropped.Load()
}

// checkComplete returns an error if lines were dropped lately.
func (l *auditLog) checkComplete() error {
	if dropped := l.Dropped(); dropped != l.knownDropped {
		l.knownDropped, l.droppedAt = dropped, time.Now()
	}
	if time.Since(l.droppedAt) < gapReported {
		return fmt.Errorf("%d since the node started", l.knownDropped)
	}
	return nil
}

// Close writes what is queued, for a limited time.
func (l *auditLog) Close() {
	l.changes.Close()
	l.refusals.Close()
	l.reads.Close()
	l.writes.Close()
}

// auditOutput writes whole lines to the audit log, or else to the node's own log.
type auditOutput struct {
	target, ownLog io.Writer

	mu       sync.Mutex // guards target, too
	diverted uint64     // lines that target lacks, and has no mark for yet
	isTorn   bool       // target ends in the middle of a line
}

// Write implements io.Writer. It fails only if neither log takes the lines.
func (o *auditOutput) Write(lines []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	written, err := 0, o.markGap()
	if err == nil {
		written, err = o.write(lines)
	}
	if err == nil {
		return written, nil
	}
	written = bytes.LastIndexByte(lines[:written], '\n') + 1 // a torn line is repeated whole
	n, err := o.ownLog.Write(lines[written:])
	o.diverted += uint64(bytes.Count(lines[written:written+n], []byte("\n")))
	return written + n, err
}

// resume returns nil if target takes lines. A file on a full disk still opens, but then the mark fails.
func (o *auditOutput) resume() error {
	if file, ok := o.target.(*rotatedFile); ok {
		if err := file.reopen(); err != nil {
			return err
		}
	}
	return o.markGap()
}

// markGap tells the readers of target that they must look for some lines in the node's own log.
func (o *auditOutput) markGap() error {
	if o.diverted == 0 {
		return nil
	}
	_, err := o.write(gapLine("lines_diverted", o.diverted))
	if err == nil {
		o.diverted = 0
	}
	return err
}

// write ends a torn line first, so that it doesn't spoil the next one.
func (o *auditOutput) write(lines []byte) (int, error) {
	if o.isTorn {
		if _, err := o.target.Write([]byte("\n")); err != nil {
			return 0, err
		}
	}
	n, err := o.target.Write(lines)
	o.isTorn = n > 0 && lines[n-1] != '\n'
	return n, err
}

// lockedWriter lets one Write after the other reach out.
type lockedWriter struct {
	mu  sync.Mutex
	out io.Writer
}

// Write implements io.Writer.
func (w *lockedWriter) Write(b []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.out.Write(b)
}

// rotatedFile appends to the file at path. It makes a new one as soon as somebody has renamed or removed
// that, so whoever rotates the file needs to send no signal.
type rotatedFile struct {
	path string
	file *os.File
}

// Write implements io.Writer.
func (f *rotatedFile) Write(b []byte) (int, error) {
	if err := f.reopen(); err != nil {
		return 0, err
	}
	return f.file.Write(b)
}

func (f *rotatedFile) reopen() error {
	if f.file != nil {
		opened, err := f.file.Stat()
		if err != nil {
			return err
		}
		if current, err := os.Stat(f.path); err == nil && os.SameFile(opened, current) {
			return nil
		}
	}
	file, err := os.OpenFile(f.path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if f.file != nil {
		err = f.file.Close()
	}
	f.file = file
	return err
}
