package runs

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/internal/state/jobs"
)

// AdvisedNumber is the command that prints the number of a commit. It needs no history.
const AdvisedNumber = "git log -1 --format=%ct"

// Commit is the commit for which the number of a run stands. That is known only if the number is the time of HEAD, or
// the count of commits in a shallow clone. For any other number it is zero, so that commits may share the number.
type Commit struct {
	ID string

	shallowCount uint64 // the number, if it is that count
}

// FindCommit returns the commit of the run with that number. Call it before proc.ReapOrphans.
func FindCommit(ctx context.Context, a *cli.App, number uint64) Commit {
	git := func(args ...string) string {
		cmd := exec.CommandContext(ctx, "git", args...)
		cmd.Env = cli.WithoutCredential(a.Environ)
		output, _ := cmd.Output() // empty without Git, and outside a clone
		return strings.TrimSpace(string(output))
	}
	given := fmt.Sprint(number)
	seconds, id, isClone := strings.Cut(git("rev-list", "-1", "--timestamp", "HEAD", "--"), " ")
	switch {
	case !isClone:
	case seconds == given:
		return Commit{ID: id}
	case git("rev-parse", "--is-shallow-repository") == "true" && git("rev-list", "--count", "HEAD", "--") == given:
		return Commit{ID: id, shallowCount: number}
	}
	return Commit{}
}

// CheckShallow refuses the count of a shallow clone if the newest run of lock has that number without a commit. The
// count stops at the clone's depth, so that run may be of any commit. Package jobs compares those that are recorded.
func (c Commit) CheckShallow(ctx context.Context, kv *client.Client, lock string) error {
	if c.shallowCount == 0 {
		return nil
	}
	value, _, _ := jobs.Read(ctx, store{client: kv}, lock) // the start of the run reads again, and reports a failure
	record, err := jobs.Parse(value)
	if err == nil && record.Newest.Number == c.shallowCount && record.Newest.Commit == "" {
		return fmt.Errorf("run %d has started before, for an unknown commit\n%s", c.shallowCount, c.adviceOnRepeat())
	}
	return nil
}

// Explain adds advice to an error which says that another commit has the number. It returns other errors as they are.
func (c Commit) Explain(err error) error {
	if other, ok := errors.AsType[*jobs.OtherCommitError](err); ok {
		return fmt.Errorf("%w\n%s", other, c.adviceOnRepeat())
	}
	return err
}

func (c Commit) adviceOnRepeat() string {
	if c.shallowCount == 0 {
		return "Both commits were made in the same second. If this one is newer, push another commit, or add --force-run once"
	}
	return "That number is the count of commits in this shallow clone, which doesn't rise with the next commit\n" +
		"Pass the commit's time instead: --run \"$(" + AdvisedNumber + ")\"\n" +
		"If the number is equal only by chance, add --force-run once"
}
