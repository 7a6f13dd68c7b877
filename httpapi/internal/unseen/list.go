package unseen

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/view"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/shell"
)

// maxListed limits the consumers in a response, and the prefixes in the metrics.
const maxListed = 100

const namelessAdvice = "If this is a service, it needs the rollout right on its last layer. " +
	"To see its name, you need the rollout right on this prefix, or audit."

// List returns the unseen consumers that follow keys under prefix, as who may see them, and how many more
// there are. A mere reader learns only that a layer has some.
func (m *Memory) List(state *fsm.State, who fsm.Who, prefix string) (listed []wire.UnseenConsumer, more int64) {
	audits := state.Allows(who, fsm.RightAudit|fsm.RightAccess, "")
	for _, f := range m.followers() {
		if !strings.HasPrefix(f.prefix, prefix) && !strings.HasPrefix(prefix, f.prefix) {
			continue
		}
		shared := folderOf(max(f.prefix, prefix)) // the longer one
		switch {
		case audits || state.Allows(who, fsm.RightRollout, shared):
			listed = append(listed, f.describe(state))
		case state.Allows(who, fsm.RightRead, shared):
			listed = append(listed, wire.UnseenConsumer{Prefix: f.prefix, Advice: namelessAdvice})
		}
	}
	listed = slices.Compact(listed)
	shown := min(len(listed), maxListed)
	return listed[:shown], int64(len(listed) - shown)
}

// describe advises the grant only for a service, because the right also lets its holder fail rollouts.
func (f follower) describe(state *fsm.State) wire.UnseenConsumer {
	c := wire.UnseenConsumer{Prefix: f.prefix, Principal: f.principal}
	person := state.Person(f.principal)
	if person != nil {
		c.Person = view.PersonOf(person.Ref())
	}
	if person != nil || f.principal == fsm.Anonymous { // neither can be granted the right
		c.Advice = fmt.Sprintf("If this is a service, give it its own principal, with the rollout right on %q. This needs the access right.", folderOf(f.home))
	} else {
		c.Advice = "If this is a service, somebody with the access right can let it report:"
		c.Command = shell.Command("fencekv access grant %s %s rollout", f.principal, cmp.Or(folderOf(f.home), "/"))
	}
	return c
}
