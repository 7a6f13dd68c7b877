//go:build linux

// Package system tests the shipped binary from outside: real processes, real
// HTTP, SIGKILL and SIGSTOP.
package system

import (
	"os"
	"testing"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/test/kit/harness"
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

func dialWith(t *testing.T, cfg client.Config) *client.Client {
	t.Helper()
	c, err := client.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}
