package term

import (
	"context"
	"fmt"
	"io"
	"os"
	"reflect"
	"sync"
)

// QueueOutlets keeps the readers of stdout and stderr from blocking the program, from now on. Call FlushOutlets
// before it exits. A terminal gets no queue, because a person who stops it wants to miss nothing.
//
// Streams with the same reader share a queue, which keeps their order. Otherwise neither waits for the other.
func QueueOutlets(stdout, stderr io.Writer) {
	var previous *queue
	for _, w := range []io.Writer{stdout, stderr} {
		o, ok := w.(*outlet)
		if !ok || o.screen.IsTerminal() {
			continue
		}
		if previous == nil || !isSameStream(previous.stream, o.to) {
			previous = &queue{stream: o.to}
		}
		o.queue.CompareAndSwap(nil, previous)
	}
}

// FlushOutlets waits for the queued messages while their readers make progress. If it is patient, it waits for the
// results on stdout without a limit. All waits end when giveUp returns true. It reports whether the results are whole.
func FlushOutlets(stdout, stderr io.Writer, isPatient bool, giveUp func() bool) bool {
	out, errs := queueOf(stdout), queueOf(stderr)
	var flushes sync.WaitGroup
	if errs != nil && errs != out {
		flushes.Go(func() { errs.flush(isPatient, giveUp) })
	}
	defer flushes.Wait()
	if out == nil {
		return true
	}
	isEmpty := out.flush(isPatient, giveUp)
	areOwed, areLost := out.results()
	if areLost {
		fmt.Fprintln(stderr, "fencekv: standard output is incomplete, because a write has failed")
	} else if !isEmpty && out != errs {
		fmt.Fprintln(stderr, "fencekv: standard output is incomplete, because its reader fell behind")
	}
	return !areOwed && !areLost
}

// WriteData writes a result, and waits for the reader. With a queue, that wait ends with ctx.
func WriteData(ctx context.Context, w io.Writer, text []byte) error {
	if q := queueOf(w); q != nil {
		return q.writeData(ctx, w.(*outlet), text)
	}
	_, err := w.Write(text)
	return err
}

// Relay is HandOver for a child's output that this process passes on. If w has a queue, that counts as messages.
func Relay(w io.Writer) io.Writer {
	stream := HandOver(w)
	if queueOf(w) != nil {
		return relay{w.(*outlet)}
	}
	return stream
}

type relay struct{ to *outlet }

func (r relay) Write(b []byte) (int, error) { return r.to.queue.Load().write(r.to, b, false) }

func queueOf(w io.Writer) *queue {
	if o, ok := w.(*outlet); ok {
		return o.queue.Load()
	}
	return nil
}

// isSameStream reports whether a and b lead to the same reader, as after 2>&1.
func isSameStream(a, b io.Writer) bool {
	if reflect.ValueOf(a).Comparable() && a == b {
		return true
	}
	return os.SameFile(infoOf(a), infoOf(b))
}

// infoOf returns nil unless stream is an open file.
func infoOf(stream io.Writer) os.FileInfo {
	file, ok := stream.(*os.File)
	if !ok {
		return nil
	}
	info, _ := file.Stat()
	return info
}
