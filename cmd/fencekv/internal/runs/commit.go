package runs

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/internal/state/jobs"
	"github.com/fencekv/fencekv/internal/text/lazy"
)

// AdvisedNumber is the command that prints the number of a commit. It needs no history.
const AdvisedNumber = "git log -1 --format=%ct"

// Commit is what the clone in the working directory knows about a run. It is zero if the run belongs to no commit.
type Commit struct {
	ID string

	number  uint64 // of the run
	time    time.Time
	shallow []string // ID and its ancestors in a shallow clone; empty in a complete one
}

// beginsWithDate matches numbers such as 20260701, 202627 and 260701. Those name the runs of a scheduled job, whose
// machines may have different commits.
var beginsWithDate = lazy.Regexp(`^(20[2-9]\d{3}|[2-9]\d(0[1-9]|1[0-2])[0-3]\d)`)

// FindCommit returns the commit of the run with that number. Call it before proc.ReapOrphans.
func FindCommit(ctx context.Context, a *cli.App, number uint64) Commit {
	git := func(args ...string) string {
		cmd := exec.CommandContext(ctx, "git", args...)
		cmd.Env = cli.WithoutCredential(a.Environ)
		output, _ := cmd.Output() // empty without Git, and outside a clone
		return strings.TrimSpace(string(output))
	}
	commit := Commit{number: number}
	var seconds int64
	if _, err := fmt.Sscan(git("rev-list", "-1", "--timestamp", "HEAD", "--"), &seconds, &commit.ID); err != nil {
		return Commit{}
	}
	commit.time = time.Unix(seconds, 0)
	switch {
	case commit.isNumberedByTime():
	case beginsWithDate().MatchString(fmt.Sprint(number)):
		return Commit{}
	case git("rev-parse", "--is-shallow-repository") == "true":
		commit.shallow = strings.Fields(git("rev-list", "HEAD", "--"))
	}
	return commit
}

func (c Commit) isNumberedByTime() bool { return int64(c.number) == c.time.Unix() }

// CheckShallow refuses a number that comes from counting the commits of a shallow clone. That count stops at the
// clone's depth. Once the record of lock has a commit, package jobs notices a number that doesn't rise.
func (c Commit) CheckShallow(ctx context.Context, kv *client.Client, lock string) error {
	if len(c.shallow) == 0 {
		return nil
	}
	var newest jobs.Run
	value, _, readErr := jobs.Read(ctx, store{client: kv}, lock)
	if record, err := jobs.Parse(value); err == nil {
		newest = record.Newest
	}
	if newest.Commit != "" && c.continues(newest) {
		return nil
	}
	if c.number == uint64(len(c.shallow)) {
		if readErr != nil {
			return readErr
		}
		return fmt.Errorf("run %d is the count of commits in this shallow clone, so it won't rise with the next commit\n"+
			"Pass the commit's time instead: --run \"$(%s)\"\n"+
			"If the number is equal only by chance, add --force-run once", c.number, AdvisedNumber)
	}
	// A count with a constant added looks like any other number. But no run is older than its commit.
	if c.number == newest.Number && c.time.After(newest.StartedAt) {
		return fmt.Errorf("run %d had started before commit %.12s was made\n%s", c.number, c.ID, c.adviceOnRepeat())
	}
	return nil
}

// continues reports whether the run repeats the number of newest, or has a higher one and no older commit. So a counter
// of CI can pass the depth on its way up. A higher number alone isn't enough, because merges raise the count for a while.
func (c Commit) continues(newest jobs.Run) bool {
	if c.number <= newest.Number {
		return c.number == newest.Number
	}
	return slices.Contains(c.shallow, newest.Commit) || c.time.After(newest.StartedAt)
}

// Explain adds advice to an error which says that another commit has the number. It returns other errors as they are.
func (c Commit) Explain(err error) error {
	if other, ok := errors.AsType[*jobs.OtherCommitError](err); ok {
		return fmt.Errorf("%w\n%s", other, c.adviceOnRepeat())
	}
	return err
}

func (c Commit) adviceOnRepeat() string {
	if c.isNumberedByTime() {
		return "Both commits were made in the same second. If this one is newer, push another commit, or add --force-run once"
	}
	return "Each commit needs its own number, such as its time: --run \"$(" + AdvisedNumber + ")\"\n" +
		"If the number doesn't stand for a commit, start fencekv outside the clone"
}
