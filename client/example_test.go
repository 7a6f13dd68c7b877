package client_test

import (
	"context"
	"errors"
	"log"
	"time"

	"github.com/fencekv/fencekv/client"
)

// A worker takes a lock and writes with its fencing token. Package clienttest has more examples,
// which run against a real node.
func Example() {
	c, err := client.New(client.Config{Endpoints: []string{"http://127.0.0.1:8700"}})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	ctx := context.Background()
	lease, err := c.Lock(ctx, "app/report", client.LockOptions{Wait: time.Minute})
	if err != nil {
		log.Fatal(err)
	}
	defer lease.Release(ctx)

	_, err = c.Put(lease.Context(), "app/report", []byte("result"), lease.Fence())
	if stale, ok := errors.AsType[*client.StaleOwnerError](err); ok {
		log.Printf("too late: another worker has token %d", stale.MaxToken)
	} else if err != nil {
		log.Print(err)
	}
}
