package bubble_test

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/test/kit/bubble"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, writers at different nodes break a tree together, or keep each other from writing.
func TestRacingTreeWriters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const writers, rounds, seats = 12, 10, 5
		cluster := bubble.Start(t, 3)
		schema := fmt.Sprintf(`{"properties":{"seats":{"maxProperties":%d}}}`, seats)
		first := cluster.Connect(client.Config{Endpoints: []string{cluster.Nodes[0].URL}})
		if _, err := first.Put(t.Context(), "_schema/app/@tree", []byte(schema)); err != nil {
			t.Fatal(err)
		}
		var all sync.WaitGroup
		for i := range writers {
			node := cluster.Nodes[i%3]
			c := cluster.Connect(client.Config{Endpoints: []string{node.URL}})
			all.Go(func() {
				for round := range rounds { // without a client, which would hide a refusal by a retry
					a, err := node.Try("PUT", harness.KV(fmt.Sprint("app/progress/", i)), nil, fmt.Sprint(round))
					if err != nil || a.Status/100 != 2 {
						t.Errorf("writer %d, round %d: %s, %v", i, round, a.Body, err)
					}
				}
				_, err := c.Put(t.Context(), fmt.Sprint("app/seats/", i), []byte("taken"))
				if _, refused := errors.AsType[*client.SchemaError](err); err != nil && !refused {
					t.Error(err)
				}
			})
		}
		all.Wait()
		taken := 0
		for i := range writers {
			if cluster.Nodes[0].Get(t, fmt.Sprint("app/seats/", i)).Status == 200 {
				taken++
			}
		}
		if taken != seats {
			t.Errorf("%d seats are taken, want %d", taken, seats)
		}
	})
}
