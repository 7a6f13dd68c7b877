//go:build unix

package proc

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// test/system has the stories with shells and terminals.

func TestMain(m *testing.M) {
	RunHelper()
	m.Run()
}

// fixedLease is never renewed, and nobody notices that. So is the lease of a stopped fencekv.
type fixedLease time.Time

func (fixedLease) Context() context.Context { return context.Background() }
func (l fixedLease) Deadline() time.Time    { return time.Time(l) }

// If this fails, a fencekv that was paused after it got its lock starts work beside the next holder.
func TestNoStartAfterLease(t *testing.T) {
	c := Shell("true")
	c.Lease = fixedLease(time.Now())
	if _, err := Start(c); !errors.Is(err, ErrLeaseLost) {
		t.Errorf("the error is %v, want %v", err, ErrLeaseLost)
	}
}

// changingLease is at its end when Start first looks. Then change happens, as if the keeper were slow to start.
type changingLease struct {
	endingLease
	change func()
}

func (l *changingLease) Deadline() time.Time {
	defer l.change()
	return l.endingLease.Deadline()
}

// If this fails, a slow machine refuses to start a command whose lock it holds, or starts one without it.
func TestStartSeesTheNewestLease(t *testing.T) {
	for name, want := range map[string]error{"renewed": nil, "revoked": ErrLeaseLost} {
		t.Run(name, func(t *testing.T) {
			ctx, revoke := context.WithCancel(t.Context())
			defer revoke()
			lease := &changingLease{endingLease: endingLease{ctx: ctx}}
			lease.change = func() { lease.left.Store(int64(time.Hour)) }
			if name == "revoked" {
				lease.change()
				lease.change = revoke
			}
			c := Shell("true")
			c.Lease = lease
			w, err := Start(c)
			if err == nil {
				defer w.Close()
			}
			if !errors.Is(err, want) {
				t.Errorf("the error is %v, want %v", err, want)
			}
		})
	}
}

// If this fails, work depends on fencekv to end it in time.
func TestKeeperEndsWorkAtDeadline(t *testing.T) {
	c := Shell(`trap "" TERM; /bin/sleep 1000 & wait`)
	c.Lease, c.Grace = fixedLease(time.Now().Add(500*time.Millisecond)), 100*time.Millisecond
	if err := Run(t.Context(), c); !errors.Is(err, ErrLeaseLost) {
		t.Errorf("the error is %v, want %v", err, ErrLeaseLost)
	}
}

// endingLease is a lease that a test can lose, or bring close to its end.
type endingLease struct {
	ctx  context.Context
	left atomic.Int64 // a time.Duration
}

func (l *endingLease) Context() context.Context { return l.ctx }
func (l *endingLease) Deadline() time.Time      { return time.Now().Add(time.Duration(l.left.Load())) }

// If this fails, work that loses its lease is killed without a chance to clean up.
func TestWorkIsAskedFirst(t *testing.T) {
	for _, loss := range []string{"revoked", "not renewed"} {
		t.Run(loss, func(t *testing.T) {
			ctx, revoke := context.WithCancel(t.Context())
			defer revoke()
			lease := &endingLease{ctx: ctx}
			lease.left.Store(int64(time.Hour))
			ready, output := io.Pipe()
			c := Shell(`trap "exit 7" TERM; printf x; while :; do /bin/sleep 0.02; done`)
			c.Lease, c.Grace, c.Stdout = lease, 2*time.Minute, output
			w, err := Start(c)
			if err != nil {
				t.Fatal(err)
			}
			defer w.Close()
			if _, err := ready.Read(make([]byte, 1)); err != nil {
				t.Fatal(err)
			}
			if loss == "revoked" {
				revoke()
			} else {
				lease.left.Store(int64(time.Minute))
			}
			<-w.Gone
			if w.ExitCode() != 7 || !w.Lost() {
				t.Errorf("exit code %d and lost %t, want 7 and true", w.ExitCode(), w.Lost())
			}
		})
	}
}

// If this fails, arguments or variables change on their way through the keeper.
func TestCommandArrivesUnchanged(t *testing.T) {
	t.Setenv("OURS", "leaked")
	var output Tail
	c := Shell(`printf '[%s]' "$@" "$A" "$OURS"`, "", "a b\n", "\xff")
	c.Env, c.Stdout = []string{"A=first", "A=\xfelast"}, &output
	if err := Run(t.Context(), c); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff("[][a b\n][\xff][\xfelast][]", string(output)); diff != "" {
		t.Error(diff)
	}
}

// If this fails, callers can't tell a missing program from one that can't run.
func TestStartFails(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "binary"), []byte("\x00\x01"), 0o700); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]int{"missing": exitNoCommand, "binary": exitCannotRun} {
		_, err := Start(Command{Path: filepath.Join(dir, name), Argv: []string{name}, MayBeScript: true})
		if err == nil || CannotRun(err) != want {
			t.Errorf("%s: the error is %v, want one for exit code %d", name, err, want)
		}
	}
}
