package plans

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
	"github.com/fencekv/fencekv/test/kit/bubble"
)

// If this fails, a server that comes or goes while the user reads a question makes the command fail, or a
// change that the user has not seen is overwritten.
func TestServersChangeDuringQuestion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, c := t.Context(), &cli.Caller{Client: bubble.Start(t, 1).Client()}
		var notes strings.Builder
		a, f := &cli.App{Stderr: &notes}, &Flags{}
		check := func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		check(c.PutWithTTL(ctx, "app/goes", nil, time.Second))
		check(c.PutWithTTL(ctx, "old/goes", nil, time.Second))
		check(c.PutWithTTL(ctx, "old/stays", nil, time.Hour))
		adds, err1 := New(ctx, c.Client, treefile.Tree{Tree: tree.Tree{"goes": {}, "comes": {}}}, "app/", true)
		outdated, err2 := New(ctx, c.Client, treefile.Tree{Tree: tree.Tree{"plain": {}}}, "new/", true)
		deletes, err3 := PlanDeletion(ctx, a, c, "old/", f)
		check(nil, errors.Join(err1, err2, err3))

		time.Sleep(time.Minute)
		check(c.PutWithTTL(ctx, "app/comes", nil, time.Hour))
		check(c.Put(ctx, "new/plain", nil))
		check(nil, errors.Join(adds.RefreshLeased(ctx, a), outdated.RefreshLeased(ctx, a), deletes.DropExpired(ctx, a, c, f)))
		for p, accepted := range map[*Plan]bool{adds: true, deletes: true, outdated: false} {
			lease, err := c.Lock(ctx, p.Have.Prefix, client.LockOptions{})
			check(nil, err)
			if _, err := p.Commit(ctx, a, c.Client, lease.Token(), f); (err == nil) != accepted {
				t.Errorf("the plan for %s ends with %v", p.Have.Prefix, err)
			}
			check(nil, lease.Release(ctx))
		}
		if !strings.Contains(notes.String(), "app/comes is a key that expires") {
			t.Errorf("no warning in:\n%s", &notes)
		}
	})
}
