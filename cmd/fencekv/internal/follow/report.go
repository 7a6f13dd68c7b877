package follow

import (
	"cmp"
	"context"
	"encoding/json"
	"iter"
	"slices"
	"sync/atomic"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// NewReporter returns the reporter of a consumer that runs a program, such as nginx. Call it before the
// first read, because stages admit a consumer by its report.
func (f *ConsumerFlags) NewReporter(a *cli.App, c *cli.Caller, program string) *client.Reporter {
	f.name = cmp.Or(f.name, program+" "+cli.DefaultHolder(a))
	f.reporter = c.NewReporter(client.ReporterOptions{
		Prefixes: f.Prefix, Stages: true, Name: f.name,
		Health: f.health.check, HealthyWithin: f.health.within, AllowSlowStart: f.health.allowsSlowStart,
		OnError: func(err error) {
			cli.Notef(a, "fencekv: rollouts don't see this instance, so they won't notice if it refuses a change or crashes. "+
				"The cluster refuses its status report under %s%s: %v\n", wire.RolloutPrefix, f.Prefix.Top(), err)
		},
	})
	return f.reporter
}

// Read returns the keys that the consumer may use now.
func (f *ConsumerFlags) Read(ctx context.Context, c *cli.Caller) (*client.Tree, error) {
	usable, _, err := f.readThroughGate(ctx, c)
	return usable, err
}

func (f *ConsumerFlags) readThroughGate(ctx context.Context, c *cli.Caller) (usable, stored *client.Tree, err error) {
	usable, err = c.NewGate(f.Prefix, f.reporter).WithCanaries().Read(ctx, func(ctx context.Context) (_ *client.Tree, err error) {
		stored, err = f.Prefix.Read(ctx, c.Client)
		return stored, err
	})
	return usable, stored, err
}

// ReadAfterRefusal is for a consumer that has reported the refusal of its first keys. It returns them together with the
// change of an open rollout, which new code may need, or nil if the store has nothing else to give.
func (f *ConsumerFlags) ReadAfterRefusal(ctx context.Context, c *cli.Caller, refused *client.Tree) *client.Tree {
	if f.reporter == nil || len(refused.Held) == 0 || ctx.Err() != nil {
		return nil
	}
	t, err := f.Read(ctx, c)
	if err != nil || slices.Equal(t.Held, refused.Held) { // the refusal is the better error
		return nil
	}
	return t
}

// follow is Layers.follow with only the changes to which the consumer is admitted.
func (f *ConsumerFlags) follow(ctx context.Context, a *cli.App, c *cli.Caller, last *client.Tree) iter.Seq2[*client.Tree, error] {
	var stored atomic.Pointer[client.Tree] // the gate follows the store in another goroutine
	admitted := c.NewGate(f.Prefix, f.reporter).WithCanaries().Follow(ctx, func(ctx context.Context) iter.Seq2[*client.Tree, error] {
		return withEachTree(f.Prefix.follow(ctx, c.Client, last), stored.Store)
	})
	return withEachTree(admitted, func(t *client.Tree) { f.noteHeld(a, stored.Load(), t) })
}

// withEachTree calls see before it yields a tree.
func withEachTree(trees iter.Seq2[*client.Tree, error], see func(*client.Tree)) iter.Seq2[*client.Tree, error] {
	return func(yield func(*client.Tree, error) bool) {
		for t, err := range trees {
			if err == nil {
				see(t)
			}
			if !yield(t, err) {
				return
			}
		}
	}
}

// InstanceCount counts the reports of the consumers with the same last prefix. Others don't take turns with this one.
type InstanceCount struct {
	Working, Sick int
	HasOwn        bool // a report has the name of this instance
}

// CountInstances reads reports until it has found enough working instances.
func (f *ConsumerFlags) CountInstances(ctx context.Context, c *cli.Caller, enough int) (InstanceCount, error) {
	const pageSize = 50 // each instance of a large fleet asks, and the first few reports usually decide
	var count InstanceCount
	for key, err := range c.All(ctx, wire.RolloutPrefix+f.Prefix.Top()+wire.ConsumerInfix, client.Values(), client.Limit(pageSize)) {
		if err != nil {
			return count, err
		}
		var report wire.ConsumerReport
		value, _ := key.Bytes() // without a value, it is no report
		if json.Unmarshal(value, &report) != nil {
			continue
		}
		count.HasOwn = count.HasOwn || report.Name == f.name
		switch {
		case report.Sick:
			count.Sick++
		case report.Running > 0, report.State == wire.ConsumerRefused: // one that refuses its first values runs from its cache
			count.Working++
		}
		if count.Working >= enough {
			break
		}
	}
	return count, nil
}
