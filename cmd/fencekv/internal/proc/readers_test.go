//go:build unix

package proc

import (
	"bytes"
	"io"
	"os"
	"syscall"
	"testing"
	"testing/iotest"
)

// If this fails, fencekv loses output at a full pipe that it shares with a program in Node.js.
func TestOutputWaitsAtNonBlockingPipe(t *testing.T) {
	var ends [2]int
	if err := syscall.Pipe(ends[:]); err != nil {
		t.Fatal(err)
	}
	from, to := os.NewFile(uintptr(ends[0]), "reader"), os.NewFile(uintptr(ends[1]), "output")
	defer from.Close()
	if err := syscall.SetNonblock(ends[1], true); err != nil { // after Go has taken it for a blocking file
		t.Fatal(err)
	}
	want := bytes.Repeat([]byte("a message\n"), 10_000) // more than a pipe holds
	go func() {
		defer to.Close()
		if n, err := WriteOutput(to, want); n != len(want) || err != nil {
			t.Errorf("wrote %d of %d bytes: %v", n, len(want), err)
		}
	}()
	if got, err := io.ReadAll(iotest.OneByteReader(from)); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the reader got %d bytes that differ from the %d written: %v", len(got), len(want), err)
	}
}
