package client_test

import (
	"fmt"
	"net/http"
	"net/url"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/clienttest"
	"github.com/fencekv/fencekv/httpapi/server"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
	"github.com/fencekv/fencekv/test/kit/bubble"
	"github.com/fencekv/fencekv/test/kit/proxy"
)

func putMany(t testing.TB, c *client.Client, hundreds int) {
	for i := range hundreds {
		var ops []client.Op
		for j := range 100 {
			ops = append(ops, client.PutOp(fmt.Sprintf("app/many/%02d%02d", j, i), fmt.Appendf(nil, "%256d", j), client.Absent()))
		}
		if _, err := c.Txn(t.Context(), "app/many/", ops); err != nil {
			t.Fatal(err)
		}
	}
}

// If this fails, List and All return something else in the compact form than in JSON.
func TestListInBothForms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		admin, web := wire.NewSecret(), wire.NewSecret()
		cluster := bubble.Start(t, 1, func(o *server.Options) { o.AdminSecret = func() (wire.Secret, error) { return admin, nil } })
		c := cluster.Connect(client.Config{AuthToken: admin.Text})
		ctx := t.Context()
		must := func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		must(c.ChangeAccess(ctx, wire.AccessChange{
			Principals:  []wire.Principal{{Name: "web", Grants: []wire.Grant{{Prefix: "app/", Rights: []string{"read"}}, {Prefix: "secrets/", Rights: []string{"write"}}}}},
			Credentials: []wire.Credential{{ID: web.ID, Principal: "web", Sum: web.Sum[:]}},
		}))
		must(c.Put(ctx, "secrets/password", []byte("hidden")))
		putMany(t, c, 3)
		lease, err := c.Lock(ctx, "app/fenced", client.LockOptions{})
		must(lease, err)
		must(c.Put(ctx, "app/fenced", []byte("zürich"), lease.Fence(), client.Reason("a <test>"), client.ContentType("text/plain")))
		for i, value := range []string{"", "\xff\xfe", "\x00\x01", "old 1", "new 1"} {
			must(c.Put(ctx, fmt.Sprint("app/", min(i, 3)), []byte(value)))
		}
		r, err := c.Register("app/live", []byte("here"), client.RegisterOptions{TTL: time.Minute})
		must(r, err)
		defer r.Close()
		must(nil, r.Wait(ctx))
		serving := func(form string) *client.Client {
			forward := cluster.Nodes[0].Proxy()
			forward.ModifyResponse = func(r *http.Response) error {
				if got := r.Header.Get("Content-Type"); r.Request.URL.Path == wire.RouteKV && r.StatusCode == http.StatusOK && got != form {
					t.Errorf("%s: got %s, want %s", r.Request.URL, got, form)
				}
				return nil
			}
			front := cluster.Serve(proxy.WithoutLinks(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if form == wire.TypeJSON {
					r.Header.Del("Accept")
				}
				forward.ServeHTTP(w, r)
			})))
			return cluster.Connect(client.Config{Endpoints: []string{front}, AuthToken: web.Text})
		}
		older, compact := serving(wire.TypeJSON), serving(link.TypeList)
		for _, reader := range []*client.Client{older, compact} {
			for _, prefix := range []string{"", "secrets/"} {
				if _, err := reader.List(ctx, prefix, client.Values()); client.CodeOf(err) != wire.CodeForbidden {
					t.Errorf("a list of %q without the right: %v", prefix, err)
				}
			}
		}
		for name, options := range map[string][]client.ReadOption{
			"names": nil, "values": {client.Values()}, "stale": {client.Stale()}, "none": {client.After("z")},
			"earlier": {client.Values(), client.AsOf(lease.Granted().Revision), client.Limit(70)},
			"shallow": {func(q url.Values) { q.Set("shallow", "true") }},
			"search":  {client.Values(), func(q url.Values) { q.Set("mentions", " 1") }},
		} {
			read := func(c *client.Client) []any {
				page, err := c.List(ctx, "app/", options...)
				must(page, err)
				results := []any{page, page.AgeMs != nil, page.ClockMs > 0}
				for k, err := range c.All(ctx, "app/", options...) {
					must(k, err)
					results = append(results, k)
				}
				return results
			}
			for _, reader := range []*client.Client{c, compact} {
				if diff := cmp.Diff(read(older), read(reader), cmpopts.IgnoreFields(wire.Read{}, "AgeMs", "ClockMs")); diff != "" {
					t.Errorf("%s (-JSON +compact):\n%.2000s", name, diff)
				}
			}
		}
	})
}

// BenchmarkList reads 10,000 keys with values of 256 bytes. It counts the work of the node, too.
func BenchmarkList(b *testing.B) {
	c, err := client.New(client.Config{Endpoints: []string{clienttest.New(b).URL}})
	if err != nil {
		b.Fatal(err)
	}
	defer c.Close()
	putMany(b, c, 100)
	b.Run("All", func(b *testing.B) {
		for b.Loop() {
			for _, err := range c.All(b.Context(), "app/", client.Values()) {
				if err != nil {
					b.Fatal(err)
				}
			}
		}
	})
	b.Run("Tree", func(b *testing.B) {
		for b.Loop() {
			if _, err := c.Tree(b.Context(), "app/"); err != nil {
				b.Fatal(err)
			}
		}
	})
}
