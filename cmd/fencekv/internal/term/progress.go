package term

import (
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jedib0t/go-pretty/v6/text"
)

const (
	ProgressDelay    = time.Second // faster tasks show nothing
	progressInterval = 200 * time.Millisecond
	eraseLine        = "\r\x1b[K"
)

// Progress is the line on stderr that says what a slow command waits for. All other output passes
// through an outlet, which erases the line first. A nil progress shows nothing.
type Progress struct {
	to     io.Writer
	screen Screen

	mu      sync.Mutex // guards the terminal and the fields below
	tasks   []*task    // the last one is shown
	drawn   bool
	midLine bool // other output, such as a question, has not ended its line
	off     bool // a child process uses the terminal
}

type task struct {
	label func() string
	since time.Time
}

// Show displays a label from one second on, until done is called:
//
//	defer a.progress.show("reading app/")()
func (p *Progress) Show(label string) (done func()) {
	return p.ShowFunc(func() string { return label })
}

// ShowIfIdle is like show, but yields to a task that has begun already and so knows more.
func (p *Progress) ShowIfIdle(label string) (done func()) {
	if p == nil {
		return func() {}
	}
	p.mu.Lock()
	busy := len(p.tasks) > 0
	p.mu.Unlock()
	if busy {
		return func() {}
	}
	return p.Show(label)
}

// ShowFunc is like show for a label that changes. Another goroutine calls label, which must not block.
func (p *Progress) ShowFunc(label func() string) (done func()) {
	if p == nil {
		return func() {}
	}
	t := &task{label, time.Now()}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.tasks = append(p.tasks, t)
	ended := make(chan struct{})
	go func() {
		for {
			select {
			case <-ended:
				return
			case <-time.After(progressInterval):
				p.draw()
			}
		}
	}()
	return sync.OnceFunc(func() {
		close(ended)
		p.mu.Lock()
		defer p.mu.Unlock()
		p.tasks = slices.DeleteFunc(p.tasks, func(other *task) bool { return other == t })
		p.erase()
	})
}

// ShowBytes is like show, and adds how much was read through the meter.
func (p *Progress) ShowBytes(label string) (m *meter, done func()) {
	m = &meter{}
	return m, p.ShowFunc(func() string { return label + ": " + m.String() })
}

// ShowCount is like show, and adds how many of total things are done.
func (p *Progress) ShowCount(label string, total int) (count *atomic.Int64, done func()) {
	count = new(atomic.Int64)
	return count, p.ShowFunc(func() string { return fmt.Sprintf("%s: %d of %d", label, count.Load(), total) })
}

// ShowFile is like showBytes for reading a whole file.
func (p *Progress) ShowFile(label string, file *os.File) (r io.Reader, done func()) {
	var size int64
	if info, err := file.Stat(); err == nil {
		size = info.Size()
	}
	m, done := p.ShowBytes(label)
	return m.Count(file, size), done
}

// Answered reports that the user has ended the line of a question.
func (p *Progress) Answered() {
	if p != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.midLine = false
	}
}

// stop switches the line off for good.
func (p *Progress) stop() {
	if p != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.erase()
		p.off = true
	}
}

func (p *Progress) draw() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, foreground := OwnTerminal(p.to); !foreground || p.off || p.midLine || len(p.tasks) == 0 {
		return
	}
	waited := time.Since(p.tasks[0].since)
	if waited < ProgressDelay {
		return
	}
	line := fmt.Sprintf("[%s] %s", waited.Truncate(time.Second), Printable(p.tasks[len(p.tasks)-1].label()))
	// A line that wraps could not be erased.
	fmt.Fprint(p.to, eraseLine, p.screen.Paint(Faint, text.Snip(line, p.screen.Columns-1, "...")))
	p.drawn = true
}

func (p *Progress) erase() {
	if p.drawn {
		fmt.Fprint(p.to, eraseLine)
		p.drawn = false
	}
}

// meter counts the bytes of a transfer.
type meter struct{ done, total atomic.Int64 }

// Count starts at zero and counts the bytes read from r. A total of 0 means that the size is unknown.
func (m *meter) Count(r io.Reader, total int64) io.Reader {
	m.done.Store(0)
	m.total.Store(total)
	return io.TeeReader(r, m)
}

// Write implements io.Writer.
func (m *meter) Write(b []byte) (int, error) {
	m.done.Add(int64(len(b)))
	return len(b), nil
}

// String implements fmt.Stringer.
func (m *meter) String() string {
	done, total := float64(m.done.Load())/1e6, float64(m.total.Load())/1e6
	if total == 0 {
		return fmt.Sprintf("%.1f MB", done)
	}
	return fmt.Sprintf("%.1f of %.1f MB", done, total)
}

// outlet is stdout or stderr. It knows its screen, and keeps the progress line out of the way. On a
// terminal it escapes control characters, so that no command can forget to. A pipe gets every byte.
type outlet struct {
	to       io.Writer
	screen   Screen
	progress *Progress
	write    WriteFunc
	queue    atomic.Pointer[queue] // nil until QueueOutlets
	isStdout bool                  // it gets results, and stderr gets messages
}

// WriteFunc makes each write of an outlet to its stream.
type WriteFunc func(stream io.Writer, text []byte) (int, error)

// ConnectOutlets sets up the progress line, and returns stdout and stderr routed around it.
func ConnectOutlets(stdout, stderr io.Writer, env func(string) string, write WriteFunc) (out, errs io.Writer, p *Progress) {
	if s := ScreenOf(stderr, env); s.IsTerminal() && env("TERM") != "dumb" {
		p = &Progress{to: stderr, screen: s}
	}
	seal := newSeal()
	connect := func(stream io.Writer, isStdout bool) *outlet {
		screen := ScreenOf(stream, env)
		screen.seal = seal
		return &outlet{to: stream, screen: screen, progress: p, write: write, isStdout: isStdout}
	}
	return connect(stdout, true), connect(stderr, false), p
}

// Write implements io.Writer.
func (o *outlet) Write(b []byte) (int, error) {
	if q := o.queue.Load(); q != nil {
		return q.write(o, b, o.isStdout)
	}
	if !o.screen.IsTerminal() {
		return o.write(o.to, b)
	}
	if p := o.progress; p != nil && len(b) > 0 {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.erase()
		p.midLine = b[len(b)-1] != '\n'
	}
	if _, err := o.write(o.to, escapeControls(b, o.screen.seal)); err != nil {
		return 0, err
	}
	return len(b), nil
}

// HandOver returns the stream behind w for a child process. It ends the progress line, because
// nobody knows when the child writes.
func HandOver(w io.Writer) io.Writer {
	if o, ok := w.(*outlet); ok {
		o.progress.stop()
		return o.to
	}
	return w
}
