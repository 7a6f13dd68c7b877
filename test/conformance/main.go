// Command conformance finds out which stores refuse the write of a late worker. It starts the real stores,
// uses each one in several ways, and plays the same stories on all of them:
//
//	conformance compare      plays the stories on every store that is installed
//	conformance check        short forms of the other two; fails if they contradict docs/understand/comparison.md
//	conformance experiment   counts the updates that get lost when workers are paused under a lock
//
// To try your own store, write an adapter for it: see store in store.go.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"time"

	"github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "modernc.org/sqlite"
)

// options are common to all commands.
type options struct {
	binaries
	docs     string        // folder of the manual
	write    bool          // the results into comparison.md
	history  string        // file that gets every step, with write
	only     string        // part of the names of the stores to use; empty for all
	duration time.Duration // of each experiment
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "conformance:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	if err := mysql.SetLogger(log.New(io.Discard, "", 0)); err != nil { // it reports each connection that is lost
		return err
	}
	commands := map[string]func(context.Context, options) error{"compare": compare, "check": check, "experiment": experiment}
	switch {
	case len(args) > 0 && args[0] == "worker": // a process that the others start
		return runWorker(ctx, os.Stdin, os.Stdout)
	case len(args) == 0 || commands[args[0]] == nil:
		return errors.New("which of compare, check, experiment?")
	}
	var o options
	f := flag.NewFlagSet(args[0], flag.ContinueOnError)
	f.StringVar(&o.fencekv, "fencekv", "../../bin/fencekv", "`binary` of fencekv")
	f.StringVar(&o.etcd, "etcd", "../../bin/etcd", "`binary` of etcd")
	f.StringVar(&o.docs, "docs", "../../docs", "`folder` of the manual")
	f.BoolVar(&o.write, "write", false, "write the results into comparison.md")
	f.StringVar(&o.history, "history", "../../bin/comparison-history.txt", "`file` into which -write puts the stories and every step")
	f.StringVar(&o.only, "only", "", "use only the stores with this `text` in their names")
	f.DurationVar(&o.duration, "duration", time.Minute, "how long to run each experiment")
	if err := f.Parse(args[1:]); err != nil {
		return err
	}
	for _, path := range []*string{&o.fencekv, &o.etcd, &o.docs, &o.history} {
		absolute, err := filepath.Abs(*path)
		if err != nil {
			return err
		}
		*path = absolute
	}
	return commands[args[0]](ctx, o)
}

// start starts a store in a new directory, and a fencekv node beside it if a way needs its locks.
func (o options) start(name string, withLocks bool) (*backend, error) {
	dir, err := os.MkdirTemp("", "conformance-")
	if err != nil {
		return nil, err
	}
	launch := launchers(o.binaries)
	b, err := launch[name](dir)
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	stops := []func(){b.stop}
	b.Docs = o.docs
	b.stop = func() {
		for _, stop := range stops {
			stop()
		}
		_ = os.RemoveAll(dir)
	}
	if withLocks {
		locks, err := launch["fencekv"](filepath.Join(dir, "locks"))
		if err != nil {
			b.stop()
			return nil, err
		}
		stops = append(stops, locks.stop)
		b.Fencekv = locks.Fencekv
	}
	return b, nil
}
