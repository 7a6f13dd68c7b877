package clienttest_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/clienttest"
)

// A worker is paused, and another one takes over. When the first one wakes up, the store refuses
// its late write. The error says who took over.
func Example_lateWorker() {
	server, err := clienttest.Start() // in your program: client.New(client.Config{Endpoints: …})
	if err != nil {
		log.Fatal(err)
	}
	defer server.Close()
	c := server.Client()

	// A takes the lock and is paused, so nothing renews its lease.
	ctx, stop := context.WithCancel(context.Background())
	a, err := c.Lock(ctx, "app/report", client.LockOptions{TTL: time.Second, Holder: "A"})
	if err != nil {
		log.Fatal(err)
	}
	stop()

	// B waits until A's lease ends, takes over and saves its result.
	b, err := c.Lock(context.Background(), "app/report", client.LockOptions{Wait: time.Minute, Holder: "B"})
	if err != nil {
		log.Fatal(err)
	}
	defer b.Release(context.Background())
	if _, err := c.Put(b.Context(), "app/report", []byte("B's result"), b.Fence()); err != nil {
		log.Fatal(err)
	}

	// A wakes up. It still believes that it holds the lock, and saves its result.
	_, err = c.Put(context.Background(), "app/report", []byte("A's result"), a.Fence())
	if stale, ok := errors.AsType[*client.StaleOwnerError](err); ok {
		fmt.Printf("token %d is stale: %s was given token %d\n", stale.Token, stale.EnforcedBy.Holder, stale.MaxToken)
	}
	entry, err := c.Get(context.Background(), "app/report")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s\n", entry.Value)
	// Output:
	// token 1 is stale: B was given token 2
	// B's result
}

func Example_lock() {
	server, err := clienttest.Start()
	if err != nil {
		log.Fatal(err)
	}
	defer server.Close()
	c := server.Client()

	ctx := context.Background()
	lease, err := c.Lock(ctx, "jobs/nightly", client.LockOptions{TTL: 30 * time.Second, Wait: time.Minute, Holder: "kim"})
	if err != nil {
		log.Fatal(err)
	}
	// Others can't get the lock now. The error says who holds it.
	_, err = c.Lock(ctx, "jobs/nightly", client.LockOptions{Holder: "lee"})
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
	// held by kim
	// released: true
}

// You can read a value, change it and write it back without a lock. The condition makes sure that
// nobody else has written in between.
func Example_condition() {
	server, err := clienttest.Start()
	if err != nil {
		log.Fatal(err)
	}
	defer server.Close()
	c, ctx := server.Client(), context.Background()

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
		fmt.Printf("read at revision %d, now at %d: read again\n", read.Revision, *mismatch.Current)
	}
	// Output:
	// read at revision 1, now at 2: read again
}

// If all answers are lost, the outcome of a write is unknown. Send it again with Resend to find
// out. It takes effect at most once.
func Example_unknownOutcome() {
	server, err := clienttest.Start()
	if err != nil {
		log.Fatal(err)
	}
	defer server.Close()
	c, err := client.New(client.Config{Endpoints: []string{server.URL}, Timeout: 300 * time.Millisecond})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx := context.Background()

	server.LoseAnswers(-1)
	_, err = c.Put(ctx, "orders/7", []byte("paid"))
	server.LoseAnswers(0)

	unknown, ok := errors.AsType[*client.UnknownError](err)
	if !ok {
		log.Fatal(err)
	}
	written, err := c.Put(ctx, "orders/7", []byte("paid"), unknown.Resend())
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("the first write took effect:", written.Replayed, "version:", written.Version)
	// Output:
	// the first write took effect: true version: 1
}

// A payment may still be on its way. Before you do something else instead, seal its request, so
// that it never takes effect.
func Example_seal() {
	server, err := clienttest.Start()
	if err != nil {
		log.Fatal(err)
	}
	defer server.Close()
	c, ctx := server.Client(), context.Background()

	fate, err := c.Seal(ctx, "orders/8", "order-8-payment", nil)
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

func Example_txn() {
	server, err := clienttest.Start()
	if err != nil {
		log.Fatal(err)
	}
	defer server.Close()
	c, ctx := server.Client(), context.Background()

	lease, err := c.Lock(ctx, "app/", client.LockOptions{}) // covers all keys under app/
	if err != nil {
		log.Fatal(err)
	}
	defer lease.Release(ctx)
	done, err := c.Txn(ctx, "app/", []client.Op{
		client.CheckOp("app/frozen", client.Absent()),
		client.PutOp("app/a", []byte("1"), client.Absent()),
		client.PutOp("app/b", []byte(`{"n":2}`), client.Condition{}).WithContentType("application/json"),
	}, lease.Fence())
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("versions", done.Versions)
	for key, err := range c.All(ctx, "app/", client.Values()) {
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
	// app/a = 1
	// app/b = {"n":2}
}

// A program uses the newest configuration, and keeps the last one if it can't get a new one.
func Example_follow() {
	server, err := clienttest.Start()
	if err != nil {
		log.Fatal(err)
	}
	defer server.Close()
	c, ctx := server.Client(), context.Background()
	put := func(key, value string) {
		if _, err := c.Put(ctx, key, []byte(value)); err != nil {
			log.Fatal(err)
		}
	}

	var current atomic.Pointer[client.Tree] // other goroutines can read it at any time
	for tree, err := range c.Follow(ctx, "app/") {
		if err != nil {
			fmt.Println("keep the last configuration:", err)
			put("app/color", "blue")
			continue
		}
		current.Store(tree)
		color := string(tree.Keys["app/color"].Value)
		fmt.Println("color:", color)
		if color == "green" {
			break // a real program continues until ctx ends
		}
		put("app/color", "green")
	}
	// Output:
	// keep the last configuration: no keys begin with "app/"
	// color: blue
	// color: green
}

// Do calls routes that have no method of their own, with the same retries and errors.
func Example_do() {
	server, err := clienttest.Start()
	if err != nil {
		log.Fatal(err)
	}
	defer server.Close()
	c, ctx := server.Client(), context.Background()

	lease, err := c.Lock(ctx, "k", client.LockOptions{})
	if err != nil {
		log.Fatal(err)
	}
	revoke := client.Call{Method: "POST", Path: "/v1/revoke/k", WithRequestID: true}
	if _, err := c.Do(ctx, revoke); err != nil {
		log.Fatal(err)
	}
	_, err = c.Put(ctx, "k", nil, lease.Fence())
	fmt.Println(client.CodeOf(err))
	// Output:
	// stale_owner
}
