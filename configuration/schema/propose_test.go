package schema

import (
	"context"
	"testing"
	"time"

	"github.com/fencekv/fencekv/fsm"
)

// follower is a node that has not applied the latest changes yet.
type follower struct{ own, latest *fsm.State }

func (f *follower) HasSchema(key string) bool                { return f.own.Schema(key) != nil }
func (f *follower) Stale() (*fsm.State, time.Duration)       { return f.own, time.Second }
func (f *follower) Read(context.Context) (*fsm.State, error) { return f.latest, nil }

func (f *follower) Propose(_ context.Context, _ time.Duration, c *fsm.Command) (d fsm.Decision, err error) {
	f.latest, d = f.latest.Apply(fsm.Position{Index: 100, Term: 1}, c)
	return d, nil
}

// If this fails, a follower refuses values because of a schema that was replaced.
func TestOldSchemaOnFollower(t *testing.T) {
	write := func(key, value string) *fsm.Command {
		return fsm.NewCommand(fsm.Request{ID: key}, &fsm.Put{Key: key, Value: []byte(value)})
	}
	old := stateWith(t, map[string]string{"app": `{"type":"number"}`})
	latest, _ := old.Apply(fsm.Position{Index: 99, Term: 1}, write("_schema/app", `{"type":"string"}`))
	d, err := NewChecker().Propose(t.Context(), &follower{old, latest}, time.Minute, write("app", "text"))
	if err != nil || d.Outcome != fsm.OutcomeApplied {
		t.Errorf("a value that matches the latest schema: %s %s, %v", d.Outcome, d.Code, err)
	}
}
