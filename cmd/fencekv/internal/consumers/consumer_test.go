package consumers

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/follow"
	"github.com/fencekv/fencekv/test/kit/bubble"
)

// service is a target that takes 10 s to apply the key app/v, and doesn't work with the value bad.
type service struct {
	*consumer
	log          chan<- string
	newest, last string
}

func (s *service) learn(t *client.Tree, _ bool) {
	s.newest = string(t.Keys["app/v"].Value)
	s.settle.Change()
}

func (s *service) beginTurn(t *turn) {
	if t.tree != nil {
		s.newest = string(t.tree.Keys["app/v"].Value)
	}
}

func (s *service) prepare(context.Context) step {
	return step{change: s.newest != s.last && !s.settle.Pending(), inTurn: true}
}

func (s *service) apply(context.Context) error {
	s.last = s.newest
	s.log <- "begin " + s.last
	if <-time.After(10 * time.Second); s.last == "bad" {
		return errors.New(s.last)
	}
	s.log <- "end " + s.last
	s.turns.giveBack()
	return nil
}

func (s *service) revert(_ context.Context, reason error) error {
	s.log <- fmt.Sprint("revert ", reason)
	return nil
}

func (*service) idle() []event { return nil }

// If this fails, instances apply values that have not settled, apply them at the same time, or all get
// values that have failed at one.
func TestConsumersTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := bubble.Start(t, 1)
		writer, log := server.Client(), make(chan string, 100)
		put := func(value string) {
			if _, err := writer.Put(t.Context(), "app/v", []byte(value)); err != nil {
				t.Fatal(err)
			}
		}
		put("first")
		var flags follow.ConsumerFlags
		flags.Define(&cobra.Command{})
		flags.Prefix = follow.Layers{"app/"}
		first, err := writer.Tree(t.Context(), "app/")
		if err := errors.Join(err, flags.Complete()); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			c := newConsumer(t.Context(), &cli.App{Stderr: io.Discard}, &cli.Caller{Client: server.Client()}, &flags, first, "web", 1)
			ended := make(chan error, 1)
			go func() { ended <- c.keepUpToDate(t.Context(), &service{c, log, "first", "first"}) }()
			t.Cleanup(func() {
				if err := <-ended; err != nil {
					t.Error(err)
				}
				c.turns.close()
			})
		}
		expect := func(want ...string) {
			t.Helper()
			time.Sleep(time.Minute)
			var got []string
			for len(log) > 0 {
				got = append(got, <-log)
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Fatal(diff)
			}
		}
		expect()
		put("passing")
		time.Sleep(time.Second)
		put("good")
		expect("begin good", "end good", "begin good", "end good")
		put("bad")
		expect("begin bad", "revert bad")
	})
}
