package trees

import (
	"context"
	"fmt"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// ReadRollout asks which consumers run the keys under a prefix. The response lists the worst ones, up
// to limit.
func ReadRollout(ctx context.Context, c *cli.Caller, prefix string, limit int, options ...client.ReadOption) (wire.RolloutStatus, error) {
	s, err := cli.Call(ctx, c, func(ctx context.Context) (*wire.RolloutStatus, error) {
		return c.RolloutStatus(ctx, prefix, append(options, client.Limit(limit))...)
	})
	if err != nil {
		return wire.RolloutStatus{}, err
	}
	return *s, nil
}

// IsUnderWay reports whether there is a rollout that its pipeline is watching.
func IsUnderWay(r *wire.Rollout) bool {
	return r != nil && rollouts.IsUnderWay(r.Phase)
}

// CountConsumers returns how many consumers are alive.
func CountConsumers(n wire.ConsumerCounts) int {
	return int(n.Healthy + n.Trying + n.Waiting + n.Refused)
}

// DescribeCounts returns a text such as "1 of 3 consumers healthy, 1 trying, 1 waiting".
func DescribeCounts(n wire.ConsumerCounts) string { return DescribeConsumers(n, nil) }

// DescribeConsumers is like DescribeCounts, and adds how many work while they are held back. Those never count as
// healthy, because scripts take "8 of 8 consumers healthy" for the end of a rollout.
func DescribeConsumers(n wire.ConsumerCounts, held *wire.HeldBack) string {
	text := fmt.Sprintf("%d of %s healthy", n.Healthy, term.CountOf(CountConsumers(n)+int(n.Lost+n.Gone+n.Dropped), "consumer"))
	if held != nil && n.Healthy == 0 { // it would read as if the service was down
		text += " with the new values"
	}
	add := func(count int64, state string) {
		if count > 0 {
			text += fmt.Sprintf(", %d %s", count, state)
		}
	}
	add(n.Refused, wire.ConsumerRefused)
	add(n.Lost, wire.ConsumerLost)
	add(n.Trying, wire.ConsumerTrying)
	add(n.Waiting, wire.ConsumerWaiting)
	add(n.Gone, wire.ConsumerGone)
	add(n.Dropped, wire.ConsumerDropped)
	if held != nil {
		text += fmt.Sprintf(" (%d work%s with the previous values)", held.Working, term.Mark(held.Working == 1, "s"))
	}
	return text
}
