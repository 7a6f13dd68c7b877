package main

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, status passes while a bad value is minutes away from its next instance.
func TestStatusFailsForLostCanary(t *testing.T) {
	inShop(t, func(s *shop) {
		ctx, stop := context.WithCancel(s.t.Context())
		defer stop()
		var isBad bool
		use := func(t *client.Tree) error {
			s.mu.Lock()
			defer s.mu.Unlock()
			isBad = string(t.Keys["app/password"].Value) != "old"
			return nil
		}
		check := func(context.Context) error {
			s.mu.Lock()
			defer s.mu.Unlock()
			if isBad {
				return errors.New("no database")
			}
			return nil
		}
		youngest := s.store.Connect(client.Config{AuthToken: s.secret}).Follow(ctx, "app/", client.Stages(), client.Report(use), client.Health(check, time.Minute))
		s.running.Go(func() { youngest(func(*client.Tree, error) bool { return true }) })
		time.Sleep(5 * time.Second)
		s.fencekv("put app/password typo"+s.asAdmin, "", 0, "")
		time.Sleep(3 * time.Second)
		stop()
		time.Sleep(30 * time.Second)
		s.fencekv("rollout status app/"+s.asAdmin, "", wire.ExitRollout, `(?s)has ended before it was healthy.*fencekv rollback app/ --only \d+.*rollout accept`)
	})
}
