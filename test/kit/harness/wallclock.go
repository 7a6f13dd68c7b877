//go:build unix

package harness

import (
	"bytes"
	"debug/elf"
	"debug/gosym"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"time"
)

// wallOffset is the number of seconds from 1885 to 1970. Go's time.Now adds it to the kernel's wall clock.
const wallOffset = 2_682_288_000

// WallClock sets the wall clock of running nodes, and leaves their monotonic clock alone.
//
// Linux has only one wall clock for all processes, and libfaketime has no effect on Go programs. So
// WallClock changes wallOffset in the memory of the process, as a debugger would. The binary needs no
// support for that, and all its code sees the new time.
type WallClock struct {
	address int64 // of wallOffset in the code of time.Now
}

// FindWallClock finds the wall clock in a binary for amd64.
func FindWallClock(path string) (WallClock, error) {
	file, err := elf.Open(path)
	if err != nil {
		return WallClock{}, err
	}
	defer file.Close()
	text, lines := file.Section(".text"), file.Section(".gopclntab") // a release has no other symbols
	if text == nil || lines == nil || file.Type != elf.ET_EXEC {
		return WallClock{}, errors.New("the binary does not say where its functions are")
	}
	data, err := lines.Data()
	if err != nil {
		return WallClock{}, err
	}
	functions, err := gosym.NewTable(nil, gosym.NewLineTable(data, text.Addr))
	if err != nil {
		return WallClock{}, err
	}
	now := functions.LookupFunc("time.Now")
	if now == nil {
		return WallClock{}, errors.New("the binary has no time.Now")
	}
	code := make([]byte, now.End-now.Entry)
	if _, err := text.ReadAt(code, int64(now.Entry-text.Addr)); err != nil {
		return WallClock{}, err
	}
	offset := binary.LittleEndian.AppendUint32(nil, wallOffset)
	if bytes.Count(code, offset) != 1 {
		return WallClock{}, errors.New("time.Now has other code than expected")
	}
	return WallClock{int64(now.Entry) + int64(bytes.Index(code, offset))}, nil
}

// Set makes the wall clock of a node wrong by whole seconds, until the next Set or the end of its
// process. It fails if the process has ended.
func (c WallClock) Set(pid int, ahead time.Duration) error {
	for isLoading(pid) {
		time.Sleep(time.Millisecond)
	}
	memory, err := os.OpenFile(fmt.Sprintf("/proc/%d/mem", pid), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer memory.Close()
	_, err = memory.WriteAt(binary.LittleEndian.AppendUint32(nil, uint32(wallOffset+ahead/time.Second)), c.address)
	return err
}

// isLoading reports whether the kernel is still mapping the program of a process. Starting one returns before that.
// The arguments come after the code, and a process that has ended has no program.
func isLoading(pid int) bool {
	arguments, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	_, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid))
	return err == nil && len(arguments) == 0
}
