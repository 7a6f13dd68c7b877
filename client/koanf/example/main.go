// Command example prints its settings, and prints them again whenever they change.
//
//	example -addr http://127.0.0.1:8700 -prefix app/web/
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"

	knadh "github.com/knadh/koanf/v2"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/koanf"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "example:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, out io.Writer) error {
	flags := flag.NewFlagSet("example", flag.ContinueOnError)
	addr := flags.String("addr", "http://127.0.0.1:8700", "endpoint of the store")
	prefix := flags.String("prefix", "app/web/", "of the settings")
	if err := flags.Parse(args); err != nil {
		return err
	}
	c, err := client.New(client.Config{Endpoints: []string{*addr}})
	if err != nil {
		return err
	}
	defer c.Close()
	settings := koanf.Provider(c, koanf.Options{Prefix: *prefix})
	ended := make(chan error, 1)
	reload := func() error {
		k := knadh.New(".") // anew: what was deleted must not stay
		if err := k.Load(settings, nil); err != nil {
			return err
		}
		fmt.Fprintf(out, "%s serves %d requests a second\n", k.String("name"), k.Int("limits.rps"))
		return nil
	}
	if err := reload(); err != nil {
		return err
	}
	err = settings.Watch(func(_ any, err error) {
		if err != nil {
			ended <- err
			return
		}
		if err := reload(); err != nil {
			fmt.Fprintln(out, "goes on with what it has:", err)
		}
	})
	if err != nil {
		return err
	}
	defer settings.Unwatch()
	select {
	case <-ctx.Done():
		return nil
	case err := <-ended:
		return err
	}
}
