package serve

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"testing"
	"testing/synctest"
)

func countDropped(lines uint64) []byte { return fmt.Appendf(nil, "%d dropped\n", lines) }

// If this fails, a node stops working when nobody reads its log, or nobody learns that lines are
// missing. The log says how many, at the place where they are missing.
func TestLogQueueDropsLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reader, writer := io.Pipe()
		q := newLogQueue(writer, countDropped)
		fmt.Fprintln(q, "first")
		synctest.Wait() // the queue's goroutine hangs in its write now
		const size, sent = 1 << 10, 3 * maxQueuedLog >> 10
		for i := range sent {
			fmt.Fprintf(q, "%0*d\n", size-1, i)
		}
		dropped := q.dropped.Load()
		if queued := uint64(maxQueuedLog / size); dropped != sent-queued {
			t.Errorf("%d lines were dropped, want all but %d of %d", dropped, queued, sent)
		}
		lines := bufio.NewScanner(reader)
		next := func(want string) {
			t.Helper()
			if !lines.Scan() || lines.Text() != want {
				t.Fatalf("read %.80q, want %.80q", lines.Text(), want)
			}
		}
		next("first")
		for i := range sent - int(dropped) {
			next(fmt.Sprintf("%0*d", size-1, i))
		}
		next(fmt.Sprintf("%d dropped", dropped))
		fmt.Fprintln(q, "last")
		next("last")
		q.Close()
	})
}

// If this fails, the last lines before the end of the process are lost, or the process does not end
// because nobody reads them.
func TestLogQueueCloses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reader, writer := io.Pipe()
		read := make(chan string, 1)
		go func() {
			text, _ := io.ReadAll(reader)
			read <- string(text)
		}()
		q := newLogQueue(writer, countDropped)
		fmt.Fprintln(q, "last words")
		q.Close()
		writer.Close()
		if text := <-read; text != "last words\n" {
			t.Errorf("read %q", text)
		}

		reader, writer = io.Pipe()
		stuck := newLogQueue(writer, countDropped)
		fmt.Fprintln(stuck, "lost words")
		stuck.Close()
		reader.Close()
	})
}

// brokenWriter fails while broken is set, like a full disk.
type brokenWriter struct {
	broken  bool
	written []byte
}

func (w *brokenWriter) Write(b []byte) (int, error) {
	if w.broken {
		return 0, errors.New("no space left on device")
	}
	w.written = append(w.written, b...)
	return len(b), nil
}

// If this fails, lines that could not be written are missing without a word.
func TestLogQueueOutlivesErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &brokenWriter{broken: true}
		q := newLogQueue(out, countDropped)
		fmt.Fprint(q, "a\nb\n")
		synctest.Wait()
		out.broken = false
		fmt.Fprintln(q, "c")
		q.Close()
		if want := "c\n2 dropped\n"; string(out.written) != want || q.dropped.Load() != 2 {
			t.Errorf("wrote %q with %d lines dropped, want %q", out.written, q.dropped.Load(), want)
		}
	})
}
