package term

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

// slowLog is a stream whose reader takes a write only when the test says so.
type slowLog struct {
	takes chan error // one value for each write; closed if the reader takes everything

	mu   sync.Mutex
	text strings.Builder
}

func newSlowLog(t *testing.T) *slowLog {
	l := &slowLog{takes: make(chan error)}
	t.Cleanup(func() { l.catchUp() })
	return l
}

func (l *slowLog) Write(b []byte) (int, error) {
	l.mu.Lock()
	takes := l.takes
	l.mu.Unlock()
	if err := <-takes; err != nil {
		return 0, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

// catchUp takes everything that waits, and hangs again. It returns all that it has ever taken.
func (l *slowLog) catchUp() string {
	l.mu.Lock()
	close(l.takes)
	l.mu.Unlock()
	synctest.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.takes = make(chan error)
	return l.text.String()
}

func queued(stdout, stderr io.Writer) (out, errs io.Writer) {
	out, errs, _ = ConnectOutlets(stdout, stderr, func(string) string { return "" }, io.Writer.Write)
	QueueOutlets(out, errs)
	return out, errs
}

func expectTime(t *testing.T, what string, want time.Duration, do func()) {
	t.Helper()
	began := time.Now()
	do()
	if took := time.Since(began); took != want {
		t.Errorf("%s took %s, want %s", what, took, want)
	}
}

func expectText(t *testing.T, want, got string) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%.2000s", diff)
	}
}

func never() bool { return false }

// If this fails, a blocked log blocks a service, or a slow one gets our messages after a child's later output.
func TestMessageWaitsASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := newSlowLog(t)
		out, errs := queued(log, log)
		time.AfterFunc(900*time.Millisecond, func() { log.takes <- nil })
		expectTime(t, "a slow write", 900*time.Millisecond, func() { fmt.Fprintln(errs, 1) })
		expectTime(t, "a blocked write", time.Second, func() { fmt.Fprintln(errs, 2) })
		expectTime(t, "later writes", 0, func() { fmt.Fprintln(out, 3); fmt.Fprintln(errs, 4) })
		log.takes <- nil
		synctest.Wait()
		expectTime(t, "a write before the reader has caught up", 0, func() { fmt.Fprintln(out, 5) })
		expectText(t, "1\n2\n3\n4\n5\n", log.catchUp())
		expectTime(t, "a write after that", time.Second, func() { fmt.Fprintln(errs, 6) })
	})
}

// If this fails, a command doesn't notice that its reader has exited.
func TestMessageGetsItsError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := newSlowLog(t)
		out, _ := queued(log, log)
		go func() { log.takes <- io.ErrClosedPipe }()
		if _, err := fmt.Fprintln(out, "lost"); !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("got %v, want %v", err, io.ErrClosedPipe)
		}
	})
}

// If this fails, a blocked log fills the memory, or lines are missing without a word.
func TestFullQueueDropsAndCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := newSlowLog(t)
		_, errs := queued(log, log)
		var want strings.Builder
		kept := io.MultiWriter(errs, &want)
		fmt.Fprintln(kept, strings.Repeat("long", maxQueued)) // the one in progress doesn't count
		for i := range maxQueued / 1024 {
			fmt.Fprintf(kept, "\n%01023d", i)
		}
		expectTime(t, "dropping", 0, func() { fmt.Fprint(errs, "a\nb\n"); fmt.Fprint(errs, "c") })
		want.WriteString("\nfencekv: dropped 3 lines here, because the reader of the log fell behind\n")
		expectText(t, want.String(), log.catchUp())
		fmt.Fprintln(kept, "next")
		expectText(t, want.String(), log.catchUp())
	})
}

// If this fails, a command never exits, or a slow reader loses its last words.
func TestFlushWaitsForProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := newSlowLog(t)
		out, errs := queued(log, log)
		const pieces = 20
		long := strings.Repeat("x", pieces*pieceSize)
		fmt.Fprint(out, long)
		go func() {
			for range pieces {
				time.Sleep(2 * time.Second)
				log.takes <- nil
			}
		}()
		expectTime(t, "with a slow reader, it", pieces*2*time.Second, func() { FlushOutlets(out, errs, false, never) })
		expectText(t, long, log.catchUp())

		fmt.Fprintln(errs, "last words")
		expectTime(t, "with a blocked reader, it", flushTimeout, func() { FlushOutlets(out, errs, false, never) })
		expectTime(t, "after a signal, it", flushInterval, func() { FlushOutlets(out, errs, false, func() bool { return true }) })
	})
}

// If this fails, a blocked stdout silences stderr, or its result is cut off without a word.
func TestSeparateStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		out, errs := queued(newSlowLog(t), &log)
		fmt.Fprintln(out, "plan")
		fmt.Fprintln(errs, "applied")
		expectText(t, "applied\n", log.String())
		expectTime(t, "the exit", flushTimeout, func() { FlushOutlets(out, errs, false, never) })
		expectText(t, "applied\nfencekv: standard output is incomplete, because its reader fell behind\n", log.String())

		out, errs = queued(newSlowLog(t), newSlowLog(t))
		fmt.Fprintln(out, "plan")
		fmt.Fprintln(errs, "applied")
		expectTime(t, "with two blocked readers, the exit", flushTimeout, func() { FlushOutlets(out, errs, false, never) })
	})
}

// If this fails, a reader that pauses gets a part of a plan, or a part looks like the whole.
func TestResultArrivesWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := newSlowLog(t)
		out, errs := queued(log, log)
		part := strings.Repeat("x", maxQueued)
		expectTime(t, "the writes", writeTimeout, func() {
			fmt.Fprint(out, part)
			fmt.Fprint(out, part)
			fmt.Fprint(errs, "message")
			fmt.Fprint(errs, part)
			fmt.Fprint(out, "end\n")
			fmt.Fprintln(Relay(out), "of a script")
		})
		flush := func(what string, took time.Duration, want, isPatient bool, giveUp func() bool) {
			t.Helper()
			expectTime(t, what, took, func() {
				if got := FlushOutlets(out, errs, isPatient, giveUp); got != want {
					t.Errorf("%s says that the result is whole: %t", what, got)
				}
			})
		}
		flush("an exit for a signal", flushTimeout, false, false, never)
		flush("an exit with a new signal", flushInterval, false, true, func() bool { return true })
		got := make(chan string, 1)
		time.AfterFunc(time.Hour, func() { got <- log.catchUp() })
		flush("a patient exit", time.Hour, true, true, never)
		const notice = "fencekv: dropped 1 line here, because the reader of the log fell behind\n"
		expectText(t, part+part+"message"+part+"end\n"+notice, <-got)

		fmt.Fprintln(errs, "message")
		flush("an exit with only messages", flushTimeout, true, true, never)
		log.catchUp()

		fmt.Fprintln(out, "result")
		log.takes <- io.ErrShortWrite
		synctest.Wait()
		flush("an exit after a late failure", writeTimeout, false, true, never)
	})
}

// If this fails, render drops its output or reports it too early, or SIGTERM doesn't end it.
func TestDataIsNeverDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := newSlowLog(t)
		out, errs := queued(log, log)
		filler := strings.Repeat("x", maxQueued)
		fmt.Fprint(errs, "first")
		fmt.Fprint(errs, filler)
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		expectTime(t, "the write", time.Hour, func() {
			if err := WriteData(ctx, out, []byte("data")); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("got %v, want the error of the context", err)
			}
		})
		expectText(t, "first"+filler+"data", log.catchUp())
	})
}

// If this fails, a child gets a pipe to fencekv instead of the log, 2>&1 mixes messages up, or a reader that takes
// one line at a time counts as blocked.
func TestQueueOnPipe(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux shows the writer of a pipe how full it is")
	}
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	defer writer.Close()
	twin, err := os.OpenFile(fmt.Sprint("/proc/self/fd/", writer.Fd()), os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer twin.Close()
	out, errs := queued(writer, twin)
	if HandOver(out) != writer || HandOver(errs) != twin {
		t.Error("a child would not get the real descriptors")
	}
	if queueOf(out) != queueOf(errs) {
		t.Error("one pipe has two queues")
	}
	if err := WriteData(t.Context(), out, []byte("a\nb\n")); err != nil {
		t.Fatal(err)
	}
	before := queueOf(out).position()
	if _, err := reader.Read(make([]byte, 2)); err != nil {
		t.Fatal(err)
	}
	if queueOf(out).position() == before {
		t.Error("reading a line is no progress")
	}
}
