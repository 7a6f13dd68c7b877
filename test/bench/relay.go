package main

import (
	"context"
	"errors"
	"io"
	"net"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/fencekv/fencekv/internal/sys/socket"
)

// A connection can have 4 GiB or 16,384 reads under way in each direction, so it never slows a sender.
const (
	chunkSize = 256 << 10
	maxChunks = 16 << 10
)

// chunk is the result of one read.
type chunk struct {
	data []byte
	due  time.Time
}

// chunks are reused, because the page faults of new memory take processor time from the stores.
var chunks = sync.Pool{New: func() any { return new(chunk) }}

// runRelays is the command `bench relay DELAY LISTEN=TARGET...`. It is a separate process, so that
// it doesn't wait for the callers' goroutines or their garbage collector.
func runRelays(ctx context.Context, args []string) error {
	if len(args) < 2 {
		return errors.New("usage: bench relay DELAY LISTEN=TARGET")
	}
	delay, err := time.ParseDuration(args[0])
	if err != nil {
		return err
	}
	runtime.GOMAXPROCS(1) // more threads would only wake each other
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	for _, pair := range args[1:] {
		address, target, _ := strings.Cut(pair, "=")
		listener, err := net.Listen("tcp", address)
		if err != nil {
			return err
		}
		defer listener.Close()
		go func() { fail(relay(listener, target, delay)) }()
	}
	<-ctx.Done()
	return context.Cause(ctx)
}

// relay connects each caller of listener with target, and delays the bytes in both directions.
func relay(listener net.Listener, target string, delay time.Duration) error {
	for {
		near, err := listener.Accept()
		if err != nil {
			return err
		}
		far, err := net.Dial("tcp", target)
		if err != nil {
			near.Close()
			continue
		}
		near, far = socket.Direct(near), socket.Direct(far)
		if err := errors.Join(startLine(far, near, delay), startLine(near, far, delay)); err != nil {
			return err
		}
	}
}

// startLine copies one direction of a connection. It keeps reading while earlier bytes wait, and
// closes to after the last byte.
func startLine(to io.WriteCloser, from io.Reader, delay time.Duration) error {
	timer, err := newPreciseTimer()
	if err != nil {
		return err
	}
	line := make(chan *chunk, maxChunks)
	go func() {
		defer close(line)
		for buffer := make([]byte, chunkSize); ; {
			n, err := from.Read(buffer)
			if err != nil {
				return
			}
			c := chunks.Get().(*chunk)
			c.due, c.data = time.Now().Add(delay), append(c.data[:0], buffer[:n]...)
			line <- c
		}
	}()
	go func() {
		defer timer.Close()
		defer to.Close()
		for c := range line {
			if timer.waitUntil(c.due) != nil {
				to.Close() // nothing may arrive early
			}
			_, _ = to.Write(c.data) // after a failure, the other direction ends and closes from
			chunks.Put(c)
		}
	}()
	return nil
}
