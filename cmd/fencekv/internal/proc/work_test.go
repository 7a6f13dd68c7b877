//go:build unix

package proc

import (
	"context"
	"errors"
	"os"
	"path/filepath"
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

// If this fails, work depends on fencekv to end it in time.
func TestKeeperEndsWorkAtDeadline(t *testing.T) {
	c := Shell(`trap "" TERM; /bin/sleep 1000 & wait`)
	c.Lease, c.Grace = fixedLease(time.Now().Add(500*time.Millisecond)), 100*time.Millisecond
	if err := Run(t.Context(), c); !errors.Is(err, ErrLeaseLost) {
		t.Errorf("the error is %v, want %v", err, ErrLeaseLost)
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
