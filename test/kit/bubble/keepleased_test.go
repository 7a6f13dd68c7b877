package bubble_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/test/kit/bubble"
)

// If this fails, the default of Follow has changed, or a program with KeepLeased takes a restore for the
// end of all servers, or runs without its configuration. The commands' tests have the other stories.
func TestKeepLeased(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 1).Client()
		var backup []byte
		err := c.Backup(t.Context(), func(r io.Reader) (err error) {
			backup, err = io.ReadAll(r)
			return err
		})
		_, putErr := c.Put(t.Context(), "web/port", nil)
		_, ttlErr := c.PutWithTTL(t.Context(), "web/live/a", nil, time.Hour)
		if err := errors.Join(err, putErr, ttlErr); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		follow := func(prefix string, options ...client.FollowOption) <-chan string {
			log := make(chan string, 10)
			go c.Follow(t.Context(), prefix, options...)(func(tree *client.Tree, err error) bool {
				what := fmt.Sprint(err)
				if err == nil {
					what = fmt.Sprint("leased ", tree.Keys["web/live/a"].Leased, ", missing ", tree.Keys["web/live/a"].Missing)
				}
				log <- fmt.Sprint(time.Since(began).Truncate(5*time.Second), " ", what)
				return t.Context().Err() == nil
			})
			return log
		}
		const first = "0s leased true, missing false"
		want := map[<-chan string][]string{
			follow("web/live/"):                         {first, `5s no keys begin with "web/live/"`},
			follow("web/live/", client.KeepLeased(nil)): {first, "5s leased true, missing true", `15s no keys begin with "web/live/"`},
			follow("web/", client.KeepLeased(nil)):      {first, `5s no keys begin with "web/"`, `15s no keys begin with "web/"`},
		}
		time.Sleep(5 * time.Second)
		_, err = c.Restore(t.Context(), client.RestoreSource{Open: func() (io.ReadCloser, int64, error) {
			return io.NopCloser(bytes.NewReader(backup)), int64(len(backup)), nil
		}})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		for log, want := range want {
			var got []string
			for len(log) > 0 {
				got = append(got, <-log)
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Error(diff)
			}
		}
	})
}
