// Package textfile reads the text files that people give to fencekv. A file is in UTF-8, or in UTF-16
// with a byte order mark. The result is UTF-8 without that mark, and its lines end in a line feed.
//
// A mistake has a place and a cause. It may quote a name, or a word of the format such as NaN, but never
// a part of a value: no parser knows which values are secret. That holds for all users of Error.
//
// The Go client imports this package, so it uses no other module than golang.org/x/text.
package textfile

import (
	"bytes"
	"fmt"
	"io"
	"os"
)

// Limits for the size of a file, in bytes as it is saved.
const (
	MaxData     = 64 << 20 // files that hold keys and values
	MaxSettings = 16 << 20 // all others, such as templates, settings and certificates
)

// Stdin is the name of standard input in messages.
const Stdin = "standard input"

// Error is a mistake in a file.
type Error struct {
	File string
	Line int // from 1; 0 if it is about the whole file
	Text string
	// Limit is the number of bytes or entries that the whole file exceeds, or 0 for other mistakes.
	Limit int
	// SecondValue is set if the mistake is another value for a key of a tree.
	SecondValue bool
}

func (e *Error) Error() string {
	if e.Line == 0 {
		return e.File + ": " + e.Text
	}
	return fmt.Sprintf("%s:%d: %s", e.File, e.Line, e.Text)
}

// Errors are several mistakes, at least one. They stand for the first.
type Errors []*Error

func (e Errors) Error() string { return e[0].Error() }
func (e Errors) Unwrap() error { return e[0] }

// Read returns the text of a file of at most limit bytes.
func Read(path string, limit int) ([]byte, error) {
	data, err := ReadBytes(path, limit)
	if err != nil {
		return nil, err
	}
	return decode(path, data)
}

// ReadArg is like Read, but the path - stands for stdin. It also returns the name for messages.
func ReadArg(path string, stdin io.Reader, limit int) (name string, text []byte, err error) {
	name, data, err := ReadArgBytes(path, stdin, limit)
	if err == nil {
		text, err = decode(name, data)
	}
	return name, text, err
}

// ReadFrom is like Read for a stream with a name.
func ReadFrom(name string, r io.Reader, limit int) ([]byte, error) {
	data, err := readAll(name, r, limit)
	if err != nil {
		return nil, err
	}
	return decode(name, data)
}

// ReadArgBytes is like ReadArg, but returns the bytes as they are saved.
func ReadArgBytes(path string, stdin io.Reader, limit int) (name string, data []byte, err error) {
	if path == "-" {
		data, err = readAll(Stdin, stdin, limit)
		return Stdin, data, err
	}
	data, err = ReadBytes(path, limit)
	return path, data, err
}

// ReadBytes returns a file as it is saved. If it has more than limit bytes, it is not read.
func ReadBytes(path string, limit int) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return readAll(path, file, limit)
	}
	if info.Size() > int64(limit) {
		return nil, TooLarge(path, limit)
	}
	content := bytes.NewBuffer(make([]byte, 0, int(info.Size())+bytes.MinRead))
	if _, err := content.ReadFrom(io.LimitReader(file, int64(limit)+1)); err != nil {
		return nil, err
	}
	if content.Len() > limit { // it has grown
		return nil, TooLarge(path, limit)
	}
	return content.Bytes(), nil
}

// readAll reads a stream, whose size is not known beforehand. It joins the chunks only if they are
// within the limit, so a refusal needs half the memory of io.ReadAll.
func readAll(name string, r io.Reader, limit int) ([]byte, error) {
	var chunks [][]byte
	for size := 0; ; {
		chunk := make([]byte, min(size+bytes.MinRead, 1<<20))
		n, err := io.ReadFull(r, chunk)
		chunks, size = append(chunks, chunk[:n]), size+n
		switch {
		case size > limit:
			return nil, TooLarge(name, limit)
		case err == io.EOF || err == io.ErrUnexpectedEOF:
			return bytes.Join(chunks, nil), nil
		case err != nil:
			return nil, fmt.Errorf("read %s: %w", name, err)
		}
	}
}

// TooLarge returns the error for a file of more than limit bytes.
func TooLarge(name string, limit int) *Error {
	size := fmt.Sprintf("%d bytes", limit)
	if limit%(1<<20) == 0 {
		size = fmt.Sprintf("%d MiB", limit>>20)
	}
	return &Error{File: name, Text: "is larger than " + size + ", the limit for such a file", Limit: limit}
}

// LineAt returns the number of the line that has the byte at offset.
func LineAt(text []byte, offset int) int {
	return 1 + bytes.Count(text[:min(offset, len(text))], []byte("\n"))
}
