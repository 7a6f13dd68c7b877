package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/client"
)

// A worker takes a lock and writes with its fencing token. To run this or any other example, start
// an empty store with "fencekv dev".
func Example() {
	c, err := client.NewFromEnv()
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

	written, err := c.Put(lease.Context(), "app/report", []byte("result"), lease.Fence())
	if err != nil {
		log.Fatal(err) // a *client.StaleOwnerError if another worker has taken over
	}
	fmt.Println("version", written.Version)
	// Output:
	// version 1
}

func ExampleClient_Lock() {
	c, err := client.NewFromEnv()
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx := context.Background()

	lease, err := c.Lock(ctx, "jobs/nightly", client.LockOptions{TTL: 30 * time.Second, Wait: time.Minute, Holder: "A"})
	if err != nil {
		log.Fatal(err)
	}
	// Others can't get the lock now. The error says who holds it.
	_, err = c.Lock(ctx, "jobs/nightly", client.LockOptions{Holder: "B"})
	if held, ok := errors.AsType[*client.LockHeldError](err); ok {
		fmt.Println("held by", held.Holder)
	}

	// The work uses the lease's context, and writes with its token.
	work := func(ctx context.Context) error {
		_, err := c.Put(ctx, "jobs/nightly", []byte("done"), lease.Fence())
		return err
	}
	if err := work(lease.Context()); err != nil {
		log.Fatal(err)
	}
	fmt.Println("released:", lease.Release(ctx) == nil)
	// Output:
	// held by A
	// released: true
}

// A worker is paused, and another one takes over. When the first one wakes up, the store refuses
// its late write. The error says who took over.
func ExampleClient_Lock_lateWorker() {
	c, err := client.NewFromEnv()
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx := context.Background()

	// A takes the lock and is paused, so nothing renews its lease.
	awake, pause := context.WithCancel(ctx)
	a, err := c.Lock(awake, "jobs/report", client.LockOptions{TTL: time.Second, Holder: "A"})
	if err != nil {
		log.Fatal(err)
	}
	pause()

	// B waits until A's lease ends, takes over and saves its result.
	b, err := c.Lock(ctx, "jobs/report", client.LockOptions{Wait: time.Minute, Holder: "B"})
	if err != nil {
		log.Fatal(err)
	}
	defer b.Release(ctx)
	if _, err := c.Put(b.Context(), "jobs/report", []byte("B's result"), b.Fence()); err != nil {
		log.Fatal(err)
	}

	// A wakes up. It still believes that it holds the lock, and saves its result.
	_, err = c.Put(ctx, "jobs/report", []byte("A's result"), a.Fence())
	if stale, ok := errors.AsType[*client.StaleOwnerError](err); ok {
		fmt.Printf("too late: %s has taken over\n", stale.EnforcedBy.Holder)
	}
	entry, err := c.Get(ctx, "jobs/report")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s\n", entry.Value)
	// Output:
	// too late: B has taken over
	// B's result
}

func ExampleClient_Get() {
	c, err := client.NewFromEnv()
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx := context.Background()

	_, err = c.Get(ctx, "greeting")
	fmt.Println(client.CodeOf(err))

	if _, err := c.Put(ctx, "greeting", []byte("hello")); err != nil {
		log.Fatal(err)
	}
	entry, err := c.Get(ctx, "greeting")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("version %d is %s\n", entry.Version, entry.Value)
	// Output:
	// key_not_found
	// version 1 is hello
}

// You can read a value, change it and write it back without a lock. The condition makes sure that
// nobody else has written in between.
func ExampleClient_Put() {
	c, err := client.NewFromEnv()
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx := context.Background()

	if _, err := c.Put(ctx, "app/config", []byte("v1"), client.If(client.Absent())); err != nil {
		log.Fatal(err)
	}
	read, err := c.Get(ctx, "app/config")
	if err != nil {
		log.Fatal(err)
	}
	// Somebody else writes first.
	if _, err := c.Put(ctx, "app/config", []byte("theirs")); err != nil {
		log.Fatal(err)
	}
	_, err = c.Put(ctx, "app/config", append(read.Value, '+'), client.If(client.AtRevision(read.Revision)))
	if mismatch, ok := errors.AsType[*client.RevisionMismatchError](err); ok {
		fmt.Println("changed since the read:", *mismatch.Current > read.Revision)
	}
	// Output:
	// changed since the read: true
}

func ExampleClient_Txn() {
	c, err := client.NewFromEnv()
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx := context.Background()

	lease, err := c.Lock(ctx, "shop/", client.LockOptions{}) // covers all keys under shop/
	if err != nil {
		log.Fatal(err)
	}
	defer lease.Release(ctx)
	done, err := c.Txn(ctx, "shop/", []client.Op{
		client.CheckOp("shop/frozen", client.Absent()),
		client.PutOp("shop/a", []byte("1"), client.Absent()),
		client.PutOp("shop/b", []byte(`{"n":2}`), client.Condition{}).WithContentType("application/json"),
	}, lease.Fence())
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("versions", done.Versions)
	for key, err := range c.All(ctx, "shop/", client.Values()) {
		if err != nil {
			log.Fatal(err)
		}
		value, err := key.Bytes()
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s = %s\n", key.Key, value)
	}
	// Output:
	// versions [0 1 1]
	// shop/a = 1
	// shop/b = {"n":2}
}

// A program uses the newest configuration, and keeps the last one if it can't get a new one.
func ExampleClient_Follow() {
	c, err := client.NewFromEnv()
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx := context.Background()
	put := func(key, value string) {
		if _, err := c.Put(ctx, key, []byte(value)); err != nil {
			log.Fatal(err)
		}
	}

	var current atomic.Pointer[client.Tree] // other goroutines can read it at any time
	for tree, err := range c.Follow(ctx, "web/") {
		if err != nil {
			fmt.Println("keep the last configuration:", err)
			put("web/color", "blue")
			continue
		}
		current.Store(tree)
		color := string(tree.Keys["web/color"].Value)
		fmt.Println("color:", color)
		if color == "green" {
			break // a real program continues until ctx ends
		}
		put("web/color", "green")
	}
	// Output:
	// keep the last configuration: no keys begin with "web/"
	// color: blue
	// color: green
}

// A payment may still be on its way. Before you do something else instead, seal its request, so
// that it never takes effect.
func ExampleClient_Seal() {
	c, err := client.NewFromEnv()
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx := context.Background()

	order, err := c.Put(ctx, "orders/8", []byte("open"))
	if err != nil {
		log.Fatal(err)
	}
	// The payment can't have been sent before the order's revision.
	fate, err := c.Seal(ctx, "orders/8", "order-8-payment", &order.Revision)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(fate.State)
	_, err = c.Put(ctx, "orders/8", []byte("paid"), client.RequestID("order-8-payment"))
	fmt.Println(client.CodeOf(err))
	// Output:
	// sealed
	// request_sealed
}

// Do calls any route, with the same retries and errors as the other methods.
func ExampleClient_Do() {
	c, err := client.NewFromEnv()
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx := context.Background()

	lease, err := c.Lock(ctx, "jobs/stuck", client.LockOptions{})
	if err != nil {
		log.Fatal(err)
	}
	revoke := client.Call{Method: "POST", Path: "/v1/revoke/jobs/stuck", WithRequestID: true}
	if _, err := c.Do(ctx, revoke); err != nil {
		log.Fatal(err)
	}
	_, err = c.Put(ctx, "jobs/stuck", nil, lease.Fence())
	fmt.Println(client.CodeOf(err))
	// Output:
	// stale_owner
}
