package steering

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// MaxFailure limits the text of a failure in a record, in characters.
const MaxFailure = 1000

// Describe says what a status shows about the failure. That may be over, if the status is newer than the verdict.
func (f Failure) Describe(s *wire.RolloutStatus) string {
	var text string
	switch f {
	case Refused, Died:
		text = DescribeRefusals(s)
	case Flapped:
		text = describeFlapping(s.Flapping)
	case StageFailed, Deserted:
		text = s.Stages.Failure
	}
	return cmp.Or(text, f.Reason())
}

// HideReasons passes all that consumers have said in a status through hide.
func HideReasons(s *wire.RolloutStatus, hide func(string) string) {
	for i, c := range s.Consumers {
		if c.Reason != "" {
			s.Consumers[i].Reason = hide(c.Reason)
		}
	}
	if f := s.Flapping; f != nil {
		f.CheckFailure = hide(f.CheckFailure)
	}
}

// DescribeRefusals says which consumers don't work with the keys, and why, one on each line.
func DescribeRefusals(s *wire.RolloutStatus) string {
	var lines []string
	blamed := rollouts.CountBlamed(s.Counts)
	for _, c := range s.Consumers {
		var why string
		if c.Reason != "" {
			why = ": " + c.Reason
		}
		switch {
		case c.Unrelated && blamed > 0:
		case c.Crashes > 1:
			lines = append(lines, fmt.Sprintf("%s has crashed %d times%s", c.Name, c.Crashes, why))
		case c.Sick && fails(c):
			lines = append(lines, c.Name+" "+ReasonOf(&c))
		case c.State == wire.ConsumerRefused:
			lines = append(lines, c.Name+" refused the values"+why)
		case c.State == wire.ConsumerLost:
			lines = append(lines, c.Name+" died with the new values"+why)
		}
	}
	if more := blamed - len(lines); more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more", more))
	}
	if len(lines) == 0 {
		return DescribeFailedWrite(s)
	}
	return strings.Join(lines, "\n")
}

// DescribeFailedWrite names the first canary that has failed, or returns "". No running consumer need refuse anything.
func DescribeFailedWrite(s *wire.RolloutStatus) string {
	for _, c := range s.Canaries {
		if c.HasFailed() {
			return "the canary " + c.Name + " has failed with a write that is still in the store"
		}
	}
	return ""
}

func describeFlapping(f *wire.Flapping) string {
	if f == nil {
		return ""
	}
	text := f.Name + " has failed three health checks with the change, while the consumers without the change have passed"
	if f.CheckFailure == "" {
		return text
	}
	return text + ": " + f.CheckFailure
}

// ReasonOf returns the reason of a refusal. It names a sickness even if the caller may not read the details.
func ReasonOf(c *wire.Consumer) string {
	if c.Sick {
		return cmp.Or(c.Reason, "fails its health check")
	}
	return c.Reason
}

var reasons = map[Failure]string{
	Interrupted: "its pipeline was stopped, or its check has failed",
	Refused:     "a consumer has failed with the change",
	Died:        "a consumer has failed with the change",
	Flapped:     "a consumer has failed some health checks with the change",
	StageFailed: "a stage can't succeed",
	Deserted:    "the consumers that had the change have stopped",
	ShortLived:  "no process of a service has stayed up for the bake",
}

// Reason returns a fixed sentence for the history of the keys. It quotes no consumer, because all who read the keys
// see it.
func (f Failure) Reason() string {
	if reason, ok := reasons[f]; ok {
		return reason
	}
	return "the consumers have made no progress within the timeout"
}
