package rollout

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// unseenWarnings are those that a pipeline has printed.
type unseenWarnings struct {
	consumers []wire.UnseenConsumer // those with a name have no prefix, so that each appears once
	more      bool
}

// warnOfUnseen names the consumers that get the change, but may not report. Only one node's memory says so,
// so it decides nothing.
//
// It runs before the change and after it. A consumer that dies of the change is forgotten during a long bake,
// and another one may start meanwhile.
func (n *narrator) warnOfUnseen(s *wire.RolloutStatus) {
	for _, c := range s.Unseen {
		layer := c.Prefix
		if c.Principal != "" {
			c.Prefix = ""
		}
		if !n.mayChange(layer) || slices.Contains(n.unseen.consumers, c) {
			continue
		}
		n.unseen.consumers = append(n.unseen.consumers, c)
		name := cmp.Or(c.Person.As(c.Principal), "at least one consumer")
		lines := []string{
			fmt.Sprintf("warning: %s follows %s without the right to report. This rollout can't see whether that consumer works with the change",
				term.Printable(name), term.Printable(layer)),
			term.Printable(c.Advice),
		}
		if c.Command != "" {
			lines = append(lines, "  "+term.Printable(c.Command))
		}
		cli.NoteLines(n.app, lines)
	}
	if s.MoreUnseen > 0 && !n.unseen.more {
		n.unseen.more = true
		cli.Notef(n.app, "warning: too many consumers of %s lack the right to report to name them all\n", term.Printable(n.prefix))
	}
}

// mayChange reports whether the rollout changes a key of a layer. A run that continues a rollout doesn't know its keys.
func (n *narrator) mayChange(layer string) bool {
	isInLayer := func(c tree.Change) bool { return strings.HasPrefix(n.prefix+c.Key, layer) }
	return len(n.changes) == 0 || slices.ContainsFunc(n.changes, isInLayer)
}
