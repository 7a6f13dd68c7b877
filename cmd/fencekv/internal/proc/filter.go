package proc

import (
	"context"
	"errors"
	"io"
	"os"
	"time"
)

// Filtered is an output of a script that passes through a filter. A plain pipe would break when the script ends,
// and SIGPIPE would kill a service that it has started. So such a service gets the unfiltered output from then on.
type Filtered struct {
	File *os.File // for the script

	from   *os.File
	filter io.Writer
	copied chan struct{}
}

// pipeBytes is the most that a pipe holds.
const pipeBytes = 1 << 20

// NewFiltered returns an output that leads to filter. Call Close after the script has exited.
func NewFiltered(filter io.Writer) (*Filtered, error) {
	from, to, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	f := &Filtered{File: to, from: from, filter: filter, copied: make(chan struct{})}
	go func() {
		defer close(f.copied)
		_, _ = io.Copy(filter, from)     // Close interrupts it
		_, _ = io.Copy(io.Discard, from) // if the filter has failed, the script must not block
	}()
	return f, nil
}

// Close gives the filter the rest of the script's output. What the processes that are left write later goes to
// direct, also after fencekv has exited.
func (f *Filtered) Close(direct io.Writer) error {
	defer f.from.Close()
	err := errors.Join(f.File.Close(), f.from.SetReadDeadline(time.Now()))
	<-f.copied
	if err := errors.Join(err, f.from.SetReadDeadline(time.Time{})); err != nil {
		return err
	}
	buffer := make([]byte, pipeBytes)
	for range 2 { // the rest, and then the end
		n, err := readNow(f.from, buffer)
		if errors.Is(err, io.EOF) {
			return nil
		}
		_, _ = f.filter.Write(buffer[:n]) // like io.Copy above
	}
	relay := Shell("exec 3<&0; cd /; command -p cat <&3 3<&- &")
	relay.Stdin, relay.Stdout, relay.Background = f.from, direct, true
	return Run(context.Background(), relay)
}
