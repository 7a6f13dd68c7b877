//go:build linux

// Package system tests the shipped binary from outside: real processes, real
// HTTP, SIGKILL and SIGSTOP.
package system

import (
	"os"
	"testing"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/test/harness"
)

func TestMain(m *testing.M) {
	if len(os.Args) == 4 && os.Args[1] == serviceArgument {
		serve(os.Args[2], os.Args[3])
	}
	os.Exit(harness.Run(m))
}

// endpoints returns the URLs of all nodes.
func endpoints(c *harness.Cluster) (all []string) {
	for _, n := range c.Nodes {
		all = append(all, n.URL)
	}
	return all
}

// dial returns a client whose timeout is long enough for nodes to be killed and restarted.
func dial(t *testing.T, endpoints ...string) *client.Client {
	t.Helper()
	return dialWith(t, client.Config{Endpoints: endpoints, Timeout: harness.Patience})
}

// dialBoth returns a client that uses plain HTTP, and one that uses links. It checks that they do,
// so no other client may have a link to the cluster yet.
func dialBoth(t *testing.T, c *harness.Cluster, cfg client.Config) (both []*client.Client) {
	t.Helper()
	for _, cfg.PlainHTTP = range []bool{true, false} {
		one := dialWith(t, cfg)
		// The answer to this call doesn't send the client to the leader.
		if _, err := one.Do(t.Context(), client.Call{Method: "GET", Path: "/v1/status"}); err != nil {
			t.Fatal(err)
		}
		if links := metricSums(t, c.Nodes...)["links"]; (links == 0) != cfg.PlainHTTP {
			t.Fatalf("the nodes have %g links after a call with PlainHTTP %t", links, cfg.PlainHTTP)
		}
		both = append(both, one)
	}
	return both
}

func dialWith(t *testing.T, cfg client.Config) *client.Client {
	t.Helper()
	c, err := client.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}
