package client_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/bubble"
)

// If this fails, a change brings a node more reports than it can store, or consumers that have vanished keep it from
// the others, or those get a value that was replaced while they waited.
func TestChangeFollowsThePaceOfReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 1)
		setMode(t, c, "first")
		poll := func(consumer, etag string) (config wire.Config) {
			call := client.Call{
				Method: http.MethodGet, Path: wire.RouteConfig, Wait: time.Minute,
				Query: url.Values{"layer": {"web/"}, "consumer": {consumer}, "wait": {"1m"}}, Header: http.Header{"If-None-Match": {etag}},
			}
			if a, err := c.Client().Do(t.Context(), call); err == nil {
				json.Unmarshal(a.Body, &config)
			}
			return config
		}
		type delivery struct {
			consumer string
			wire.Config
		}
		delivered := make(chan delivery, 300)
		known := poll("rollouts/web/@consumers/0", `"1"`).ETag
		for i := range cap(delivered) {
			consumer := fmt.Sprint("rollouts/web/@consumers/", i)
			go func() { delivered <- delivery{consumer, poll(consumer, known)} }()
		}
		expect := func(count int, mode string) (last delivery) {
			t.Helper()
			time.Sleep(100 * time.Millisecond)
			if len(delivered) != count {
				t.Fatalf("%d more consumers have a change, want %d", len(delivered), count)
			}
			for range count {
				if last = <-delivered; !strings.Contains(string(last.Document), mode) {
					t.Fatalf("got %s, want %s", last.Document, mode)
				}
			}
			return last
		}
		check := func(_ any, err error) {
			if err != nil {
				t.Fatal(err)
			}
		}
		expect(0, "")
		check(c.Client().Put(t.Context(), "web/mode", []byte("second")))
		reporting := expect(256, "second")
		check(c.Client().PutWithTTL(t.Context(), reporting.consumer, []byte("{}"), time.Minute))
		polling := expect(1, "second")
		go poll(polling.consumer, polling.ETag)
		expect(1, "second")
		check(c.Client().Put(t.Context(), "web/mode", []byte("third")))
		expect(0, "")
		time.Sleep(time.Second)
		expect(300-258, "third")
	})
}
