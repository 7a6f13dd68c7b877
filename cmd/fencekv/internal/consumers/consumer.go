package consumers

import (
	"context"
	"reflect"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/follow"
)

// consumer is the loop of --watch. It follows the keys, waits until they have settled, takes a turn, and
// lets a target apply them. Only one goroutine may use it.
type consumer struct {
	trees  <-chan *client.Tree
	order  *follow.Order
	latest *client.Tree // that the target has got
	settle *follow.Settling
	turns  *turns

	emptyLayers <-chan *follow.EmptyLayer
	// empty is set while the newest keys have an empty layer. The target doesn't learn them, and must report
	// nothing but their refusal.
	empty *follow.EmptyLayer
}

// target is what a consumer keeps up to date: the command of exec, or the files of render.
type target interface {
	// learn gets each newer tree from Follow, and whether that comes from another store than the one
	// before. The target calls settle.Change if the tree makes a difference.
	learn(t *client.Tree, replaced bool)
	// beginTurn gets a turn. Its tree is nil if the target has learned a newer one.
	beginTurn(t *turn)

	// prepare says what to do next. It is called after each event, and after apply and revert.
	prepare(ctx context.Context) step
	// apply makes the change that prepare has found.
	apply(ctx context.Context) error
	// revert limits the damage of values that don't work. An error ends the loop.
	revert(ctx context.Context, reason error) error

	// idle is called before each wait. It returns what else the loop must wait for.
	idle() []event
}

// step is what a target needs next. The zero value means nothing.
type step struct {
	over    bool  // the loop ends
	failure error // the values must be reverted
	change  bool  // there is something to apply
	inTurn  bool  // other instances must not apply a change at the same time
}

// newConsumer starts to follow the keys from first on. Instances of the same service take turns, as many
// as parallel at a time. At the end, cancel ctx and call turns.close.
func newConsumer(ctx context.Context, a *cli.App, c *cli.Caller, f *follow.ConsumerFlags, first *client.Tree, service string, parallel int) *consumer {
	return &consumer{
		trees: f.Follow(ctx, a, c, first), emptyLayers: f.EmptyLayers, order: f.NewTreeOrder(first), latest: first,
		settle: follow.NewSettling(f.Quiescence), turns: newTurns(a, c, f, service, parallel),
	}
}

// keepUpToDate runs until the target says that it is over, or the context of newConsumer ends.
func (c *consumer) keepUpToDate(ctx context.Context, t target) error {
	for {
		next := t.prepare(ctx)
		switch {
		case next.over:
			return nil
		case next.failure != nil:
		case next.change && (!next.inTurn || c.turns.mine()):
			next.failure = t.apply(ctx)
		default:
			if next.change {
				c.turns.request(c.latest)
			}
			if !c.wait(t) {
				return nil
			}
		}
		if next.failure != nil {
			if err := t.revert(ctx, next.failure); err != nil {
				return err
			}
		}
	}
}

// wait handles events until one of them may concern the target. It returns false if Follow has ended.
func (c *consumer) wait(t target) bool {
	following, irrelevant := true, false
	events := append(t.idle(),
		on(c.trees, func(tree *client.Tree) {
			if following = tree != nil; following {
				irrelevant = !c.passOn(tree, t)
			}
		}),
		on(c.emptyLayers, func(e *follow.EmptyLayer) {
			if irrelevant = !c.order.AcceptEmpty(e.Tree); !irrelevant {
				c.empty = e
			}
		}),
		on(c.settle.Timer.C, func(time.Time) { c.settle.Done() }),
		on(c.turns.granted, func(next *turn) {
			c.turns.begin(next)
			next.tree = c.order.AcceptRead(next.tree)
			if next.tree != nil {
				c.latest, c.empty = next.tree, nil
			}
			t.beginTurn(next)
		}),
	)
	for handleNext(events); irrelevant; handleNext(events) {
		irrelevant = false
	}
	return following
}

// passOn gives a tree from Follow to the target, unless a turn has brought a newer one.
func (c *consumer) passOn(tree *client.Tree, t target) bool {
	replaced := c.order.IsReplaced(tree)
	newest := c.order.AcceptFollowed(tree)
	if newest != nil {
		c.latest, c.empty = newest, nil
		t.learn(newest, replaced)
	}
	return newest != nil
}

// orEmpty returns the keys about which a target says that it tries t. While a layer is empty, those are the refused
// ones, so that the refusal stays.
func (c *consumer) orEmpty(t *client.Tree) *client.Tree {
	if c.empty != nil {
		return c.empty.Tree
	}
	return t
}

// event is one case of a select statement, which Go can't put together from parts.
type event struct {
	channel reflect.Value
	handle  func(received any)
}

// on returns the event that c has a value, or is closed. A nil channel never has one.
func on[T any](c <-chan T, handle func(T)) event {
	return event{reflect.ValueOf(c), func(received any) {
		value, _ := received.(T) // this fails only for a nil error
		handle(value)
	}}
}

func handleNext(events []event) {
	cases := make([]reflect.SelectCase, len(events))
	for i, e := range events {
		cases[i] = reflect.SelectCase{Dir: reflect.SelectRecv, Chan: e.channel}
	}
	i, received, _ := reflect.Select(cases)
	events[i].handle(received.Interface())
}
