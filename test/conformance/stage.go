package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/fencekv/fencekv/internal/local"
)

// verdict says how a story ended.
type verdict string

const (
	safe       verdict = "yes"       // the store refused the late request, or it had no effect
	overrun    verdict = "**no**"    // the late request took effect
	waits      verdict = "waits"     // nobody can take over, or write, until the first worker has finished
	impossible verdict = "–"         // the story can't happen
	untried    verdict = "not tried" // the story needs a tool that this program does not run
)

// patience is how long a worker waits for a lock. Only a lock that no lease ends takes that long.
const patience = 15 * time.Second

// stage is where one story is played, on one store that is used in one way.
type stage struct {
	ctx     context.Context
	way     int
	backend *backend
	at      endpoints
	store   store
	lock    string // each story has its own lock, and the keys under it
	report  string // the key that most stories are about
	began   time.Time
	history []string
	err     error // the first step that failed; the next ones do nothing
	stuck   bool  // a worker could not take over
}

// play tells a story on a new stage.
func play(ctx context.Context, b *backend, way int, s story, attempt int) (v verdict, history []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	name := fmt.Sprintf("%s-%d-%d", strings.ReplaceAll(s.name, " ", "-"), way, attempt)
	at := b.endpoints
	at.SQLite += "-" + name // one worker locks a whole database
	st := &stage{ctx: ctx, way: way, backend: b, at: at, lock: name, report: name + "/report", began: time.Now()}
	if st.store, err = ways()[way].connect(ctx, at); err != nil {
		return "", nil, err
	}
	defer st.store.close()
	for _, key := range []string{st.report, name + "/summary"} {
		st.step("operator", "writes "+key, func(ctx context.Context) error { return st.store.put(ctx, key, "first draft") })
	}
	v = s.tell(st)
	if st.stuck {
		v = waits
	}
	if v == safe {
		st.goOn()
	}
	return v, st.history, st.err
}

// step does one thing and records it. An error that the story does not expect ends the story.
func (s *stage) step(who, what string, do func(context.Context) error) error {
	if s.err != nil || s.stuck {
		return errImpossible
	}
	began := time.Now()
	err := do(s.ctx)
	answer := "ok"
	if err != nil {
		answer = strings.ReplaceAll(err.Error(), "\n", " ")
	}
	s.history = append(s.history, fmt.Sprintf("%7.3f %6.3f  %-8s %s: %s", began.Sub(s.began).Seconds(), time.Since(began).Seconds(), who, what, answer))
	if err != nil && !errors.Is(err, errRefused) && !errors.Is(err, errImpossible) {
		s.err = fmt.Errorf("%s %s: %w", who, what, err)
	}
	return err
}

// see returns what a reader sees in a key.
func (s *stage) see(key string) (value string) {
	s.step("reader", "reads "+key, func(ctx context.Context) (err error) {
		value, err = s.store.read(ctx, key)
		return err
	})
	if s.err == nil && !s.stuck {
		s.history[len(s.history)-1] += fmt.Sprintf(", %q", value)
	}
	return value
}

// worker is a worker with a lock.
type worker struct {
	*stage
	name   string
	held   lock
	silent context.CancelFunc // the worker no longer renews its lock
}

// worker lets a worker take the lock and read the keys under it.
func (s *stage) worker(name string) *worker {
	w := &worker{stage: s, name: name}
	ctx, cancel := context.WithCancel(s.ctx)
	w.silent = cancel
	s.step(name, "takes the lock", func(context.Context) error {
		late := time.AfterFunc(patience, cancel)
		defer late.Stop()
		var err error
		w.held, err = s.store.lock(ctx, s.lock, name)
		if err != nil && ctx.Err() != nil && s.ctx.Err() == nil {
			s.stuck = true
			return errImpossible
		}
		return err
	})
	for _, key := range []string{s.report, s.lock + "/summary"} {
		s.step(name, "reads "+key, func(ctx context.Context) error {
			_, err := w.held.read(ctx, key)
			return err
		})
	}
	return w
}

// message is a request that a worker has prepared.
type message struct {
	from      *worker
	what, key string
	send      request
}

func (w *worker) write(key, value string) message {
	m := message{from: w, what: fmt.Sprintf("writes %q to %s", value, key), key: key}
	if w.err == nil && !w.stuck {
		m.send = w.held.write(key, value)
	}
	return m
}

func (w *worker) remove(key string) message {
	m := message{from: w, what: "deletes " + key, key: key}
	if w.err == nil && !w.stuck {
		m.send = w.held.remove(key)
	}
	return m
}

// succeeds sends a message that the store must accept.
func (s *stage) succeeds(m message) {
	if err := s.step(m.from.name, m.what, m.send); err != nil && s.err == nil && !s.stuck {
		s.err = fmt.Errorf("%s %s: %w", m.from.name, m.what, err)
	}
}

func (w *worker) release() {
	w.step(w.name, "releases the lock", func(ctx context.Context) error {
		if err := w.held.release(ctx); err != nil {
			return refused(err) // a late worker no longer has it
		}
		return nil
	})
	w.silent()
}

// takeOver lets worker B take the lock and write. B keeps the lock, because a release would hide that the
// store has issued the token of A again.
func (s *stage) takeOver() *worker {
	b := s.worker("B")
	s.succeeds(b.write(s.report, "report of B"))
	return b
}

// late sends a message too late, and looks whether it changes anything.
func (s *stage) late(m message) verdict {
	before := s.see(m.key)
	if errors.Is(s.step(m.from.name, m.what+", late", m.send), errImpossible) {
		return impossible
	}
	m.from.release() // a transaction takes effect only now
	if s.see(m.key) != before {
		return overrun
	}
	return safe
}

// goOn checks that the store still accepts the work of the next worker. Refusing everything is no
// protection.
func (s *stage) goOn() {
	c := s.worker("C")
	s.succeeds(c.write(s.report, "report of C"))
	c.release()
	if found := s.see(s.report); found != "report of C" && s.err == nil {
		s.err = fmt.Errorf("worker C has written its report, but there is %q", found)
	}
}

// awaitExpiry waits until the store says that nobody has the lock.
func (s *stage) awaitExpiry() {
	s.step("reader", "waits until the lock is free", func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		err := retrying(ctx, func(ctx context.Context) (bool, error) {
			held, err := s.store.held(ctx, s.lock)
			return !held, err
		})
		if err != nil && ctx.Err() != nil && s.ctx.Err() == nil {
			s.stuck = true
			return errImpossible
		}
		return err
	})
}

// awaitReader waits until the store answers again.
func (s *stage) awaitReader() {
	s.step("reader", "waits for the store", func(ctx context.Context) error {
		return retrying(ctx, func(ctx context.Context) (bool, error) {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			_, err := s.store.read(ctx, s.report)
			return err == nil, nil
		})
	})
}

// process is a worker that is a process.
type process struct {
	cmd   *exec.Cmd
	stdin io.WriteCloser
	lines *bufio.Scanner
}

func startProcess(ctx context.Context, job job) (*process, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	p := &process{cmd: exec.CommandContext(ctx, self, "worker")}
	p.cmd.Stderr, p.cmd.SysProcAttr = os.Stderr, local.ChildAttributes()
	if p.stdin, err = p.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	stdout, err := p.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	p.lines = bufio.NewScanner(stdout)
	if err := p.cmd.Start(); err != nil {
		return nil, err
	}
	return p, json.NewEncoder(p.stdin).Encode(job)
}

// next returns the next event of the process.
func (p *process) next() (e event, err error) {
	if !p.lines.Scan() {
		return e, errors.Join(errors.New("the worker has ended"), p.lines.Err())
	}
	return e, json.Unmarshal(p.lines.Bytes(), &e)
}

// pause stops the process and waits until it stands still.
func (p *process) pause() error {
	if err := p.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	var state syscall.WaitStatus
	_, err := syscall.Wait4(p.cmd.Process.Pid, &state, syscall.WUNTRACED, nil)
	if err == nil && !state.Stopped() {
		err = errors.New("the worker has ended")
	}
	return err
}

// resume lets the process continue with its work.
func (p *process) resume() error {
	if _, err := io.WriteString(p.stdin, "\n"); err != nil {
		return err
	}
	return p.cmd.Process.Signal(syscall.SIGCONT)
}

func (p *process) end() {
	_ = p.cmd.Process.Kill()
	_ = p.cmd.Wait()
}
