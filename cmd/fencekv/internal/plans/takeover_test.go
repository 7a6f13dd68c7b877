package plans

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"testing/synctest"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/test/kit/bubble"
)

// If this fails, a take-over that has waited for its user's answer overwrites a backup that was restored meanwhile.
func TestRestoreOutdatesPlanBeforeAbort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		must := func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		ctx, c := t.Context(), bubble.Start(t, 1).Client()
		must(c.Put(ctx, "app/k", []byte("saved")))
		var backup bytes.Buffer
		must(nil, c.Backup(ctx, func(r io.Reader) error {
			_, err := backup.ReadFrom(r)
			return err
		}))
		must(c.Put(ctx, "app/k", []byte("later")))
		p, err := New(ctx, c, treefile.Tree{Tree: tree.Tree{"new": {}}}, "app/", false)
		must(p, err)
		must(nil, p.CheckCurrent(ctx))

		must(c.Restore(ctx, client.RestoreSource{Open: func() (io.ReadCloser, int64, error) {
			return io.NopCloser(bytes.NewReader(backup.Bytes())), int64(backup.Len()), nil
		}}))
		err = p.CheckCurrent(ctx)
		if _, isOutdated := errors.AsType[*trees.OutdatedError](err); !isOutdated {
			t.Errorf("after a restore, the check returns %v, want an outdated plan", err)
		}
	})
}
