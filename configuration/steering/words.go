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

// DescribeFlapping is for the failure Flapped.
func DescribeFlapping(f *wire.Flapping) string {
	text := f.Name + " has failed three health checks with the change, and no consumer without it has"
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
