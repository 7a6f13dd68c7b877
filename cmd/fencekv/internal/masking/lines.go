package masking

import (
	"bytes"
	"io"
)

// Lines is a writer that passes each line on as soon as it is complete, without the secrets of a mask.
type Lines struct {
	Mask *Mask
	To   io.Writer

	line    []byte // the start of the next one
	tooLong bool   // it is left out, because nothing would recognize half of a secret
}

// Write implements io.Writer. It never fails, so that a command can go on although its output is lost.
func (l *Lines) Write(p []byte) (int, error) {
	rest := p
	if l.tooLong {
		var ends bool
		if _, rest, ends = bytes.Cut(p, []byte("\n")); !ends {
			return len(p), nil
		}
		l.tooLong = false
	}
	if end := bytes.LastIndexByte(rest, '\n') + 1; end > 0 {
		l.line, rest = append(l.line, rest[:end]...), rest[end:]
		l.Flush()
	}
	if l.line = append(l.line, rest...); len(l.line) > maxOutput {
		l.line, l.tooLong = l.line[:0], true
		_, _ = io.WriteString(l.To, "...\n")
	}
	return len(p), nil
}

// Flush passes on a line that is not complete.
func (l *Lines) Flush() {
	if len(l.line) > 0 {
		_, _ = io.WriteString(l.To, l.Mask.Hide(string(l.line)))
		l.line = l.line[:0]
	}
}
