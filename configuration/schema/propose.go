// Package schema compares values with their JSON Schemas before they are written.
//
// The value of the key _schema/P is the schema of the key P and of all keys under P/.
// The state machine doesn't know what a schema is, because comparing a value with one can
// take long, and every replica would have to do it. So the node that received a write does
// the comparison, and notes the revision of the schema on the write. When the write is
// decided, the state machine refuses it if that schema is no longer the current one, and
// Propose compares again.
//
// A tree schema, _schema/P/@tree, is for the document that the keys under P/ form. It works the
// same way, but every write to the tree outdates the comparison. So these writes take turns at
// the leader, see AwaitTurn.
package schema

import (
	"context"
	"errors"
	"time"

	"github.com/fencekv/fencekv/fsm"
)

// maxAttempts limits how often Propose compares the values of a write again because a
// schema has changed.
const maxAttempts = 5

// Node proposes writes and knows the schemas. A *cluster.Node is one.
type Node interface {
	Propose(ctx context.Context, patience time.Duration, c *fsm.Command) (fsm.Decision, error)
	// HasSchema reports whether key or one of its trees has a schema in the state of Stale.
	HasSchema(key string) bool
	// Stale returns the state this node has, which may be old.
	Stale() (*fsm.State, time.Duration)
	// Read returns a state that has every acknowledged write.
	Read(ctx context.Context) (*fsm.State, error)
}

// withoutSchemas replaces the state for a write that has no schema. To take the node's own state for
// every write would be slow, because the next write has to copy what it changes in it.
var withoutSchemas = fsm.New()

// Propose proposes command on node if its values match their schemas. Otherwise it returns
// an *Error, and nothing is written. The token, the request ID and the sequence number come first:
// if the store refuses one of them or knows the write, Propose returns that decision. The proposal
// and each read may take as long as patience.
func (c *Checker) Propose(ctx context.Context, node Node, patience time.Duration, command *fsm.Command) (fsm.Decision, error) {
	newest := func() (*fsm.State, error) {
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		return node.Read(ctx)
	}
	state := withoutSchemas
	if Concerns(node, command.Op) {
		state, _ = node.Stale()
	}
	reset := resetKinds(command.Op) // what one schema has settled must not bind the next
	for attempt := 1; ; attempt++ {
		reset()
		refusal := c.checkCommand(ctx, state, command)
		if refusal != nil {
			// node.Propose would find this out, but the command may not get there.
			if err := fsm.Validate(command); err != nil {
				return fsm.Decision{}, err
			}
			// This node may have an old schema, so a refusal needs the newest state.
			checked := state
			var err error
			if state, err = newest(); err != nil {
				return fsm.Decision{}, err
			}
			_, leased := fsm.WriteOf(command.Op)
			if schemaChanged(refusal, state) || treesChanged(command.Op, checked, state) || leased {
				reset()
				refusal = c.checkCommand(ctx, state, command)
			}
		}
		if refusal != nil {
			return proposeRefused(ctx, node, patience, command, state, refusal)
		}
		decision, err := node.Propose(ctx, patience, command)
		if err != nil || decision.Code != fsm.SchemaChanged || attempt == maxAttempts {
			return decision, err
		}
		if state, err = newest(); err != nil {
			return decision, nil // the decision says that nothing was written
		}
	}
}

// treesChanged reports whether the trees that op changes differ between two states.
func treesChanged(op fsm.Op, before, now *fsm.State) bool {
	return before.Level() != now.Level() || before.TreeSum(before.TreesToCheck(op)) != now.TreeSum(now.TreesToCheck(op))
}

// schemaChanged reports whether state has another schema for the refused value than the
// one that refused it.
func schemaChanged(refusal error, state *fsm.State) bool {
	r, ok := errors.AsType[*Error](refusal)
	if !ok || r.Schema == "" {
		return false
	}
	now := state.Schema(r.Key)
	if _, isTree := fsm.TreePattern(r.Schema); isTree && r.Revision != 0 {
		now = state.Entry(r.Schema)
	}
	return now == nil || now.Key != r.Schema || now.Now.Revision != r.Revision
}
