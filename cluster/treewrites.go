package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/fencekv/fencekv/fsm"
)

// The store refuses a write under a tree schema if another one came between its check and its log entry.
// If all nodes just tried again, the leader's callers would win every race, because the leader is the
// first to see each change. So these writes take turns at the leader.

// awaitTurn waits until no other write to the trees of c is under way, and updates its Request.TreeSum.
type awaitTurn = func(ctx context.Context, c *fsm.Command) (done func(), err error)

// OrderTreeWrites makes the node call await before it commits a command with a Request.TreeSum as the
// leader, and done when that has ended. Await may change the sum. Safety does not depend on it.
func (n *Node) OrderTreeWrites(await func(ctx context.Context, c *fsm.Command) (done func(), err error)) {
	n.proposer.awaitTurn.Store(&await)
}

// needsTurn reports whether c must be committed with commitInTurn.
func (p *proposer) needsTurn(c *fsm.Command) bool {
	return c.Request.TreeSum != 0 && p.awaitTurn.Load() != nil && p.members.Leads()
}

func (p *proposer) commitInTurn(ctx context.Context, patience time.Duration, c *fsm.Command) (fsm.Decision, error) {
	if err := p.checkCommit(c); err != nil {
		return fsm.Decision{}, err
	}
	deadline := time.Now().Add(patience)
	waiting, cancel := context.WithTimeout(ctx, patience/2) // the rest is for an outcome that is known
	defer cancel()
	done, err := (*p.awaitTurn.Load())(waiting, c)
	if err != nil {
		return fsm.Decision{}, &Error{Reason: Overloaded, RetryAfter: time.Second, Err: fmt.Errorf("wait for other writes to the tree: %w", err)}
	}
	defer done()
	return p.commit(ctx, time.Until(deadline), c)
}

// serveInTurn is commitInTurn for a forwarded command.
func (p *proposer) serveInTurn(patience time.Duration, c *fsm.Command, done decided) {
	if d, err := p.commitInTurn(p.life.Ctx, patience, c); err != nil {
		done(nil, err)
	} else {
		done(&d, nil)
	}
}

// checkNoTreeSchemas refuses to leave Level1 while a key would become a tree schema by that. Nobody has
// checked its tree, and its author meant something else.
func checkNoTreeSchemas(s *fsm.State) error {
	if s.Level() >= fsm.Level2 {
		return nil
	}
	for e := range s.TreeEntries(fsm.SchemaPrefix) {
		if _, ok := fsm.TreePattern(e.Key); ok {
			return &Error{Reason: Conflict, Err: fmt.Errorf("the key %s would become the schema of a whole tree: delete it first", e.Key)}
		}
	}
	return nil
}
