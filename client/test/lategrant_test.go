package client_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/server"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/bubble"
)

// If this fails, consumers and servers stay unseen for long after somebody has granted the missing right.
func TestLateGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const programs = 30 // their pauses are random
		root, web := wire.NewSecret(), wire.NewSecret()
		cluster := bubble.Start(t, 1, func(o *server.Options) { o.AdminSecret = func() (wire.Secret, error) { return root, nil } })
		admin := cluster.Connect(client.Config{AuthToken: root.Text})
		must := func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		withRights := func(rights ...string) []wire.Principal {
			return []wire.Principal{{Name: "web", Grants: []wire.Grant{{Prefix: "app/", Rights: rights}}}}
		}
		must(admin.ChangeAccess(t.Context(), wire.AccessChange{
			Principals: withRights("read"), Credentials: []wire.Credential{{ID: web.ID, Principal: "web", Sum: web.Sum[:]}},
		}))
		c := cluster.Connect(client.Config{AuthToken: web.Text})
		for i := range programs {
			reporter := c.NewReporter(client.ReporterOptions{Prefixes: []string{"app/"}, OnError: func(error) {}})
			defer reporter.Close()
			reporter.Healthy(&client.Tree{})
			registration, err := c.Register("app/", fmt.Append(nil, i), client.RegisterOptions{})
			must(nil, err)
			defer registration.Close()
		}

		time.Sleep(3 * time.Minute)
		must(admin.ChangeAccess(t.Context(), wire.AccessChange{Principals: withRights("read", "write", "lock", "rollout")}))
		time.Sleep(30 * time.Second)
		for _, prefix := range []string{"app/", wire.RolloutPrefix} {
			page, err := admin.List(t.Context(), prefix)
			must(nil, err)
			if len(page.Keys) != programs {
				t.Errorf("%s has %d keys, want %d", prefix, len(page.Keys), programs)
			}
		}
	})
}
