package rollout

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/configuration/steering"
	"github.com/fencekv/fencekv/httpapi/wire"
)

var (
	errUntested = errors.New("the change can't be tested, because consumers fail for other reasons")
	errRelapsed = errors.New("a service has recovered with the change, but one of its consumers fails again")
)

// announceFailure says why the rollout has failed, and what may help.
func (n *narrator) announceFailure(o outcome) {
	if o.status != nil && slices.ContainsFunc(o.status.Consumers, mayStillBeStarting) {
		cli.Notef(n.app, "A consumer has not passed its health check in time. If the program only needs longer to start, "+
			"raise --healthy-within of exec or render, or the same option of the client library.\n")
	}
	n.printFailure("the rollout failed", n.describeFailure(o))
	if advice := n.adviseEnds(o.failure); advice != "" {
		cli.Notef(n.app, "%s\n", advice)
	}
}

// httpStatus finds the response to a failed check. Reports have only a text for that, in the words of exec, Python or curl.
var httpStatus = regexp.MustCompile(`\b(?:HTTP status|HTTP Error|returned error:) (\d{3})\b`)

// mayStillBeStarting reports whether a consumer is sick with the change, and no check has ever passed with it. A program
// that responds has started, unless it or its proxy says that it is not available.
func mayStillBeStarting(c wire.Consumer) bool {
	if status := httpStatus.FindStringSubmatch(c.Reason); status != nil && !slices.Contains([]string{"502", "503", "504"}, status[1]) {
		return false
	}
	hasChange := c.State == wire.ConsumerRefused && !c.Unrelated
	return hasChange && c.Sick && c.Running < c.Revision
}

func (n *narrator) describeFailure(o outcome) error {
	switch o.failure {
	case steering.Interrupted:
		return o.err
	case steering.Untested:
		return withSickness(errUntested, o.status)
	case steering.Relapsed:
		return withSickness(errRelapsed, o.status)
	case steering.Stalled:
		return n.describeTimeout(o)
	case steering.Blocked:
		return fmt.Errorf("%w\n%w", n.describeTimeout(o), errUntested)
	case steering.ShortLived:
		return fmt.Errorf("%s has stopped with the new values, and its service has not stayed healthy for the bake of %s within the rollout-timeout of %s",
			n.record.Verdict.Stopped, n.bake, n.timeout)
	}
	return errors.New(o.failure.Describe(o.status))
}

func (n *narrator) describeTimeout(o outcome) error {
	seen := o.err
	if s := o.status; s != nil {
		seen = errors.New(describeProgress(s) + namesOf(s, wire.ConsumerTrying, wire.ConsumerWaiting))
	}
	return fmt.Errorf("no progress for %s (%s): %w", n.timeout, n.nameOf("rollout-timeout"), seen)
}

// adviseEnds returns advice for a failure that harmless ends of processes can cause too, or "".
func (n *narrator) adviseEnds(failure steering.Failure) string {
	if failure == steering.ShortLived {
		return "Find out why the consumer stopped: the new values may make a liveness probe fail"
	}
	isSilent := failure == steering.Died || failure == steering.Deserted
	if isSilent && n.record.Policy() == records.SingleTrial {
		return "A deployment or a scale-in looks the same" + n.advise("To let another process try the change first", "repeat-trial", "true")
	}
	return ""
}

// printFailure prints an error that doesn't end the command. Consumers have written parts of it.
func (n *narrator) printFailure(what string, err error) {
	lines := strings.Split(err.Error(), "\n")
	for i, line := range lines {
		lines[i] = term.Printable(line)
	}
	cli.Notef(n.app, "fencekv: %s: %s\n", what, strings.Join(lines, "\n"))
}

func refusalOf(s *wire.RolloutStatus) error { return errors.New(steering.DescribeRefusals(s)) }

// withSickness adds a line to err for each consumer that fails its health check.
func withSickness(err error, s *wire.RolloutStatus) error {
	for _, c := range s.Consumers {
		if c.Sick {
			err = fmt.Errorf("%w\n%s %s", err, c.Name, steering.ReasonOf(&c))
		}
	}
	return err
}
