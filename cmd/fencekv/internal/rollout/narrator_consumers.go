package rollout

import (
	"context"
	"slices"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// life names one process of a consumer.
type life struct {
	name      string
	startedMs int64
}

// noteConsumers remembers the consumers, so that messages can name those that end. The status omits those that
// have stopped or were replaced, and after an undo also the dead.
func (n *narrator) noteConsumers(ctx context.Context) {
	s, err := trees.ReadRollout(ctx, n.client, n.prefix, wire.MaxPage)
	if err != nil || s.Change == nil { // only a message depends on it
		return
	}
	if n.seen == nil {
		n.seen = map[life]wire.Consumer{}
	}
	for _, c := range s.Consumers {
		endedBefore := (hasEnded(c) || c.Restarted) && c.At < s.Change.At // such times sort as text
		if !endedBefore && c.State != wire.ConsumerDropped {
			n.seen[life{c.Name, c.StartedMs}] = c
		}
	}
}

// findEnded returns the names of the noted consumers that no longer run, and whether one was seen to fail.
func (n *narrator) findEnded(ctx context.Context) (names []string, failed bool) {
	if len(n.seen) == 0 {
		return nil, false
	}
	s, err := trees.ReadRollout(ctx, n.client, n.prefix, wire.MaxPage)
	if err != nil {
		return nil, false
	}
	complete := len(s.Consumers) < wire.MaxPage
	for _, c := range n.seen {
		runs := slices.ContainsFunc(s.Consumers, func(now wire.Consumer) bool {
			return now.Name == c.Name && now.StartedMs == c.StartedMs && !hasEnded(now)
		})
		if !runs && (complete || hasEnded(c)) {
			names = append(names, term.Printable(c.Name))
			failed = failed || hasEnded(c) || c.State == wire.ConsumerRefused
		}
	}
	slices.Sort(names)
	return slices.Compact(names), failed
}

// nameEnded says which of the noted consumers no longer run.
func (n *narrator) nameEnded(ctx context.Context) {
	names, failed := n.findEnded(ctx)
	if len(names) == 0 {
		return
	}
	advice := "No crash is known. If a stop was not planned, check that its service runs again"
	if failed {
		advice = "Restart the consumers that have crashed, unless they were restarted or replaced"
	}
	cli.Notef(n.app, "fencekv: %s ended during the rollout: %s\n%s\n", term.CountOf(len(names), "consumer"), joinNames(names), advice)
}

// joinNames lists the first names, and counts the others.
func joinNames(names []string) string {
	return listNames(names[:min(len(names), namedConsumers)], int64(len(names)))
}

func hasEnded(c wire.Consumer) bool {
	return c.State == wire.ConsumerLost || c.State == wire.ConsumerGone || c.State == wire.ConsumerDropped
}
