// These are the tests of the client that need a real node. client/DESIGN.md says why they are here.

package client_test

import (
	"cmp"
	"errors"
	"net/http"
	"path"
	"reflect"
	"runtime"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/clienttest"
	"github.com/fencekv/fencekv/test/kit/apicheck"
	"github.com/fencekv/fencekv/test/kit/bubble"
)

// The tests with a real node use a link. If this fails, programs behind a proxy lose what they check.
func TestOverPlainHTTP(t *testing.T) {
	t.Parallel()
	runAgain(t,
		TestLateWorker, TestUnknownBecomesKnown, TestLeaseIsKept, TestWrites, TestSequence, TestTouch, TestTxn, TestPages,
		TestFollow, TestFollowedTreesNeverChange, TestFollowNoKeys, TestAllReadsOneState, TestAllWithHotKey,
		TestCanceledLockLeavesQueue, TestWatch, TestLargestTxnArrivesAtOnce, TestBaseOfAnotherStore,
	)
}

// runAgain runs tests under the name of t, which tells their helpers how to connect.
func runAgain(t *testing.T, tests ...func(*testing.T)) {
	for _, test := range tests {
		name := runtime.FuncForPC(reflect.ValueOf(test).Pointer()).Name()
		t.Run(strings.TrimPrefix(path.Ext(name), ".Test"), test)
	}
}

// connect is client.New with the kind of connection that the name of t asks for.
func connect(t *testing.T, cfg client.Config) (*client.Client, error) {
	if strings.HasPrefix(t.Name(), "TestOverPlainHTTP") {
		transport, err := client.NewTransport(client.TLSFiles{})
		if err != nil {
			return nil, err
		}
		if cfg.Dial != nil {
			transport.(*http.Transport).DialContext, cfg.Dial = cfg.Dial, nil
		}
		cfg.Transport = checkedTransport{cmp.Or(cfg.Transport, transport).(*http.Transport), apicheck.New(t)} // implies PlainHTTP
	}
	c, err := client.New(cfg)
	if err == nil {
		t.Cleanup(c.Close)
	}
	return c, err
}

// checkedTransport compares each answer with the OpenAPI description.
type checkedTransport struct {
	*http.Transport
	checker *apicheck.Checker
}

func (c checkedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := c.Transport.RoundTrip(r)
	if err == nil {
		c.checker.CheckOnClose(response)
	}
	return response, err
}

func clientOf(t *testing.T, server *clienttest.Server) *client.Client {
	t.Helper()
	c, err := connect(t, client.Config{Endpoints: []string{server.URL}})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// simulate starts a node in the bubble of t, and connects to it.
func simulate(t *testing.T) (*bubble.Cluster, *client.Client) {
	t.Helper()
	server := bubble.Start(t, 1)
	c, err := connect(t, client.Config{Endpoints: server.Endpoints(), Dial: server.Dial})
	if err != nil {
		t.Fatal(err)
	}
	return server, c
}

// is reports whether err is or wraps an error of type E.
func is[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}
