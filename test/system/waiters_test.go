//go:build linux

package system

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// TestWaitersKeepNoHolderOut lets as many callers wait for two locks as one node accepts. If this
// test fails, a worker loses its lock because many others want it. It must still be able to renew
// and release its locks.
func TestWaitersKeepNoHolderOut(t *testing.T) {
	const most int64 = 16_384 // of one node
	node := harness.Start(t, 1).Nodes[0]
	var held []wire.Granted
	for _, lock := range []string{"a", "b"} { // one queue takes 10,000
		held = append(held, harness.Decode[wire.Granted](t, node.Acquire(t, lock, nil, wire.Acquire{Holder: "holder", TTLMs: 600_000})))
	}
	// HTTP/2 without TLS carries many requests over one connection.
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	web := &http.Transport{Protocols: &protocols}
	t.Cleanup(web.CloseIdleConnections)
	body, err := json.Marshal(wire.Acquire{Holder: "waiter", TTLMs: 1_000, WaitMs: 600_000})
	if err != nil {
		t.Fatal(err)
	}
	ctx, hangUp := context.WithCancel(t.Context())
	var waiting sync.WaitGroup
	defer waiting.Wait()
	defer hangUp()
	wait := func(lock string) {
		r, err := http.NewRequestWithContext(ctx, http.MethodPost, node.URL+wire.RouteAcquire+lock, bytes.NewReader(body))
		if err != nil {
			t.Error(err)
			return
		}
		r.Header.Set("Content-Type", wire.TypeJSON)
		if a, err := web.RoundTrip(r); err == nil {
			a.Body.Close()
			if a.StatusCode != http.StatusCreated { // granted after the release
				t.Errorf("a waiter of %s: %s", lock, a.Status)
			}
		}
	}
	for i := int64(0); i < most; { // in groups, because the node accepts no more than 1,024 new ones at once
		for range 512 {
			lock := held[i%2].Resource
			waiting.Go(func() { wait(lock) })
			i++
		}
		harness.Await(t, fmt.Sprintf("%d waiters", i), func() bool { return node.Status(t).Counts.Waiters == i || t.Failed() })
	}
	for _, lock := range held {
		for _, ask := range []struct {
			path string
			body any
		}{
			{wire.RouteRenew, wire.Renew{LeaseID: lock.LeaseID}}, {wire.RouteRelease, wire.Release{LeaseID: lock.LeaseID}},
		} {
			if a, err := node.Try("POST", ask.path+lock.Resource, nil, ask.body); err != nil || a.Outcome() != wire.Applied {
				t.Errorf("%s%s: %s, %v", ask.path, lock.Resource, a, err)
			}
		}
	}
}
