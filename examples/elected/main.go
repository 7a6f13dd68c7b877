// Command elected runs on several machines, but only one of them works at a time.
//
//	elected -addr http://127.0.0.1:8700 -name a
//
// The one that holds the lock is the leader. It counts, and continues from where the previous
// leader stopped. No number is counted twice: each write has the lock's fencing token, so the store
// refuses the write of a leader that was paused while another took over.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/fencekv/fencekv/client"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:], os.Stdout); err != nil && !errors.Is(err, context.Canceled) {
		fmt.Fprintln(os.Stderr, "elected:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, out io.Writer) error {
	flags := flag.NewFlagSet("elected", flag.ContinueOnError)
	addr := flags.String("addr", cmp.Or(os.Getenv("FENCEKV_ADDR"), "http://127.0.0.1:8700"), "the nodes, separated by commas")
	name := flags.String("name", "", "name of this worker")
	every := flags.Duration("every", time.Second, "pause between two counts")
	ttl := flags.Duration("ttl", 5*time.Second, "how long the lock stays held when its holder is gone")
	wait := flags.Duration("wait", time.Hour, "how long each request waits for the lock")
	if err := flags.Parse(args); err != nil {
		return err
	}
	c, err := client.New(client.Config{
		Endpoints: strings.Split(*addr, ","),
		AuthToken: os.Getenv("FENCEKV_AUTH_TOKEN"), TLS: client.TLSFiles{CA: os.Getenv("FENCEKV_CACERT")},
	})
	if err != nil {
		return err
	}
	defer c.Close()
	for {
		lease, err := c.Lock(ctx, "elected/", client.LockOptions{
			Holder: *name, TTL: *ttl, Wait: *wait,
			Key: "elected/leader", Value: []byte(*name), // others can watch who leads
		})
		if _, held := errors.AsType[*client.LockHeldError](err); held {
			continue // the leader is alive, so keep waiting
		}
		if err != nil {
			return err
		}
		fmt.Fprintf(out, "%s leads under token %d\n", *name, lease.Token())
		err = lead(lease, c, *every)
		_ = lease.Release(context.WithoutCancel(ctx)) // it may be lost; else its end is what is left
		if ctx.Err() != nil {
			return ctx.Err()
		}
		fmt.Fprintf(out, "%s no longer leads: %v\n", *name, err)
	}
}

// lead works until the lease is lost.
func lead(lease *client.Lease, c *client.Client, every time.Duration) error {
	ctx := lease.Context()
	for {
		if err := count(ctx, lease, c); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(every):
		}
	}
}

// count adds one to what is there.
func count(ctx context.Context, lease *client.Lease, c *client.Client) error {
	n, only := 0, client.Absent()
	entry, err := c.Get(ctx, "elected/count")
	switch _, missing := errors.AsType[*client.NotFoundError](err); {
	case err == nil:
		if n, err = strconv.Atoi(string(entry.Value)); err != nil {
			return err
		}
		only = client.AtRevision(entry.Revision)
	case !missing:
		return err
	}
	_, err = c.Put(ctx, "elected/count", []byte(strconv.Itoa(n+1)), lease.Fence(), client.If(only))
	return err
}
