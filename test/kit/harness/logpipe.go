//go:build linux

package harness

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"syscall"
	"testing"
	"time"
)

// LogPipe is a pipe to which a node logs, as if another program collected its log. The harness
// copies it to the node's log file.
type LogPipe struct {
	t           testing.TB
	read, write *os.File
	stopped     chan struct{} // holds a value while nobody reads
}

// PipeLog makes the node log to a pipe after its next start.
func (n *Node) PipeLog() *LogPipe {
	n.t.Helper()
	log, err := os.OpenFile(n.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		n.t.Fatal(err)
	}
	p := &LogPipe{t: n.t, stopped: make(chan struct{}, 1)}
	if p.read, p.write, err = os.Pipe(); err != nil {
		n.t.Fatal(err)
	}
	n.Output = p.write
	n.t.Cleanup(func() { p.write.Close() })
	go func() {
		defer log.Close()
		buffer := make([]byte, 4<<10)
		for {
			p.stopped <- struct{}{} // waits for Resume
			<-p.stopped
			size, err := p.read.Read(buffer)
			if err != nil {
				return
			}
			log.Write(buffer[:size])
		}
	}()
	return p
}

// Stop stops reading from the pipe and fills it, so that the next line that the node logs will
// hang.
func (p *LogPipe) Stop() {
	p.t.Helper()
	p.stopped <- struct{}{}
	// Open the pipe a second time, because O_NONBLOCK must not apply to the node.
	filler, err := os.OpenFile(fmt.Sprintf("/proc/self/fd/%d", p.write.Fd()), os.O_WRONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		p.t.Fatal(err)
	}
	defer filler.Close()
	for err == nil {
		filler.SetWriteDeadline(time.Now().Add(200 * time.Millisecond))
		_, err = filler.Write(bytes.Repeat([]byte("\n"), 4<<10))
	}
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		p.t.Fatalf("fill the pipe: %v", err)
	}
}

// Resume continues to read after Stop.
func (p *LogPipe) Resume() { <-p.stopped }

// Break closes the pipe, as if the program that collects the log had ended.
func (p *LogPipe) Break() {
	p.t.Helper()
	if err := p.read.Close(); err != nil {
		p.t.Fatal(err)
	}
}
