// Command worker uses the Go client. Its argument is a prefix. The other workers do the same.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/fencekv/fencekv/client"
)

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	p := os.Args[1]
	c := must(client.New(client.Config{
		Endpoints: strings.Split(os.Getenv("FENCEKV_ADDR"), ","), AuthToken: os.Getenv("FENCEKV_AUTH_TOKEN"),
	}))

	first := must(c.Lock(ctx, p+"job", client.LockOptions{Holder: "first"}))
	start := must(c.Put(ctx, p+"job", []byte("first"), first.Fence()))
	fmt.Println("held by", refusal[*client.LockHeldError](c.Lock(ctx, p+"job", client.LockOptions{})).Holder)
	must(0, first.Release(ctx))

	second := must(c.Lock(ctx, p+"job", client.LockOptions{Wait: time.Minute}))
	must(c.Put(ctx, p+"job", []byte("second"), second.Fence()))
	fmt.Println(refusal[*client.StaleOwnerError](c.Put(ctx, p+"job", []byte("late"), first.Fence())).Code)
	must(0, second.Release(ctx))

	must(c.Txn(ctx, p, []client.Op{client.PutOp(p+"tree/a", []byte("1"), client.Absent()), client.PutOp(p+"tree/b", []byte("2"), client.Absent())}))
	fmt.Println(refusal[*client.RevisionMismatchError](c.Put(ctx, p+"tree/a", nil, client.If(client.Absent()))).Code)
	fmt.Println(refusal[*client.NotFoundError](c.Get(ctx, p+"missing")).Code)
	fmt.Printf("%s\n", must(c.Get(ctx, p+"job")).Value)
	for event, err := range c.Watch(ctx, p+"tree/", start.Revision) {
		if changes := must(event, err).Changes; len(changes) > 0 {
			fmt.Println(strings.TrimPrefix(changes[0].Key, p+"tree/"), strings.TrimPrefix(changes[1].Key, p+"tree/"))
			return
		}
	}
}

func must[T any](result T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return result
}

func refusal[E error](_ any, err error) E {
	refused, ok := errors.AsType[E](err)
	if !ok {
		log.Fatalf("want %T, got %v", refused, err)
	}
	return refused
}
