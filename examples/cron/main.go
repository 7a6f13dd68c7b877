// Command cron runs a job from the crontabs of several machines, but only once each time it is due.
//
//	cron -addr http://127.0.0.1:8700 -due 2026-12-01T03:00
//
// The lock keeps two machines from doing the job at the same time. That is not enough, because a
// machine that starts late would do it again. So the job's result is written with a request ID that
// contains the time it was due. Such a write takes effect once, and a late machine finds the
// result.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/fencekv/fencekv/client"
)

func main() {
	if err := run(context.Background(), os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "cron:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, out io.Writer) error {
	flags := flag.NewFlagSet("cron", flag.ContinueOnError)
	addr := flags.String("addr", cmp.Or(os.Getenv("FENCEKV_ADDR"), "http://127.0.0.1:8700"), "the nodes, separated by commas")
	due := flags.String("due", time.Now().UTC().Truncate(time.Minute).Format("2006-01-02T15:04"), "which run this is")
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

	lease, err := c.Lock(ctx, "cron/report/", client.LockOptions{})
	if held, ok := errors.AsType[*client.LockHeldError](err); ok {
		fmt.Fprintf(out, "%s is at it\n", held.Holder)
		return nil
	}
	if err != nil {
		return err
	}
	defer lease.Release(context.WithoutCancel(ctx))

	key := "cron/report/" + *due
	if _, err := c.Get(lease.Context(), key); err == nil {
		fmt.Fprintf(out, "the run of %s is done already\n", *due)
		return nil
	} else if _, missing := errors.AsType[*client.NotFoundError](err); !missing {
		return err
	}
	result := work(lease.Context())
	if _, err := c.Put(lease.Context(), key, result, lease.Fence(), client.RequestID("cron-"+*due)); err != nil {
		return err
	}
	fmt.Fprintf(out, "did the run of %s under token %d\n", *due, lease.Token())
	return nil
}

// work is the job. It stops when ctx does.
func work(context.Context) []byte { return []byte("report") }
