package schema

import (
	"context"
	"hash/crc32"
	"slices"

	"github.com/fencekv/fencekv/fsm"
)

// turns has a place for one write to each tree. Trees share places by a hash of their prefix. Those who
// wait at a channel are served in order, so nobody starves.
type turns [256]chan struct{}

func newTurns() *turns {
	t := new(turns)
	for i := range t {
		t[i] = make(chan struct{}, 1)
	}
	return t
}

// await takes the places of trees, always in the same order.
func (t *turns) await(ctx context.Context, trees []fsm.SchemaTree) (done func(), err error) {
	var wanted, taken []int
	for _, tree := range trees {
		wanted = append(wanted, int(crc32.ChecksumIEEE([]byte(tree.Prefix))%uint32(len(t))))
	}
	slices.Sort(wanted)
	done = func() {
		for _, i := range taken {
			<-t[i]
		}
	}
	for _, i := range slices.Compact(wanted) {
		select {
		case t[i] <- struct{}{}:
			taken = append(taken, i)
		case <-ctx.Done():
			done()
			return nil, ctx.Err()
		}
	}
	return done, nil
}

// AwaitTurn is for the leader. It waits until no other write to the trees of command is under way, and
// checks them again if they have changed since Propose did. Call done when command is decided.
//
// If the trees no longer allow command, it stays as it is. The store then refuses it, and Propose finds
// the reason.
func (c *Checker) AwaitTurn(ctx context.Context, node Node, command *fsm.Command) (done func(), err error) {
	state, _ := node.Stale()
	if done, err = c.turns.await(ctx, state.TreesToCheck(command.Op)); err != nil {
		return nil, err
	}
	state, _ = node.Stale()
	if trees := state.TreesToCheck(command.Op); state.TreeSum(trees) != command.Request.TreeSum {
		_ = c.checkTrees(ctx, state, command, trees)
	}
	return done, nil
}
