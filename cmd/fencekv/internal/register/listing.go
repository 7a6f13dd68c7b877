package register

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/follow"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
)

// listing keeps the key in the store while the check passes, and says on stderr when that changes.
type listing struct {
	app    *cli.App
	client *client.Client
	cfg    config
	key    string
}

// keep returns after ctx has ended and the key is removed.
func (l *listing) keep(ctx context.Context) {
	if l.cfg.check == "" {
		l.list(ctx)
		return
	}
	var listed *task // nil while the check fails
	for first := true; ctx.Err() == nil; first = false {
		switch err := l.check(ctx); {
		case ctx.Err() != nil:
		case err == nil && listed == nil:
			listed = startTask(ctx, l.list)
		case err != nil && (listed != nil || first):
			l.notef("is not listed while --check fails: %v", err)
			listed.stop()
			listed = nil
		}
		select {
		case <-time.After(l.cfg.checkInterval):
		case <-ctx.Done():
		}
	}
	listed.stop()
}

// check runs --check. The error has the end of what it printed.
func (l *listing) check(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, l.cfg.checkTimeout, fmt.Errorf("it did not exit within %s", l.cfg.checkTimeout))
	defer cancel()
	check := follow.Check(l.cfg.check)
	if check.IsURL() {
		_, err := check.Run(ctx, l.app.Host, l.app.Environ)
		return err
	}
	var output proc.Tail
	c := check.Command()
	c.Env, c.Stdout, c.Stderr, c.Background = l.app.Environ, &output, &output, true
	err := proc.Run(ctx, c)
	if said := strings.TrimSpace(string(output)); err != nil && said != "" {
		return fmt.Errorf("%w: %s", err, said)
	}
	return err
}

// list registers the key until ctx ends.
func (l *listing) list(ctx context.Context) {
	troubled := make(chan struct{}, 1)
	r, err := l.client.Register(l.cfg.name, []byte(l.cfg.value), client.RegisterOptions{TTL: l.cfg.ttl, OnError: func(err error) {
		l.notef("can't be listed now, and fencekv keeps trying: %v", err)
		select {
		case troubled <- struct{}{}:
		default:
		}
	}})
	if err != nil {
		l.notef("can't be listed: %v", err)
		return
	}
	for ctx.Err() == nil && r.Wait(ctx) == nil {
		if len(troubled) > 0 {
			<-troubled // that is over
		}
		l.notef("is listed")
		select {
		case <-troubled:
		case <-ctx.Done():
		}
	}
	if err := r.Close(); err != nil {
		l.notef("was not removed, and expires with its TTL: %v", err)
	}
}

// notef prints one line about the key.
func (l *listing) notef(format string, args ...any) {
	text := strings.Join(strings.Fields(fmt.Sprintf(format, args...)), " ")
	cli.Notef(l.app, "fencekv: %s\n", term.Printable(l.key+" "+text))
}

// task is a function that runs in the background until its context ends.
type task struct {
	cancel context.CancelFunc
	done   chan struct{}
}

func startTask(ctx context.Context, run func(context.Context)) *task {
	ctx, cancel := context.WithCancel(ctx)
	t := &task{cancel, make(chan struct{})}
	go func() {
		defer close(t.done)
		run(ctx)
	}()
	return t
}

// stop ends the task, which may be nil, and waits for it.
func (t *task) stop() {
	if t != nil {
		t.cancel()
		<-t.done
	}
}
