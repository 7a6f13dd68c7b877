package publish_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/publish"
	"github.com/fencekv/fencekv/test/kit/bubble"
)

// If this fails, gc deletes the file that was current until a restore, so the restore can't be undone.
func TestGraceAfterRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := bubble.Start(t, 1).Client(), t.Context()
		store, empty := publish.New(c, &publish.Memory{}), backUp(t, c)
		before := must(c.Lock(ctx, "k", client.LockOptions{}))
		must(store.Publish(ctx, "k", before.Token(), strings.NewReader("x"), ""))
		must(0, before.Release(ctx))
		<-time.After(2 * time.Second)
		must(c.Restore(ctx, empty))
		after := must(c.Lock(ctx, "k", client.LockOptions{}))
		defer after.Release(ctx)
		for want := range 2 {
			if done := must(store.Collect(ctx, "k", after.Token(), publish.CollectOptions{Grace: time.Second})); len(done.Deleted) != want {
				t.Errorf("gc did %+v, want %d deleted", done, want)
			}
			<-time.After(2 * time.Second)
		}
	})
}
