// Package local runs clusters of fencekv processes on this machine. `fencekv dev`, the
// tests and the benchmark all start their nodes here.
package local

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"
	"time"
)

// Options describe a new cluster.
type Options struct {
	Dir    string   // gets the data directory and the log of each node
	Nodes  int      // how many
	Port   int      // HTTP port of the first node, and 10 more for each next one; 0 takes free ports
	Binary string   // empty for this program
	Flags  []string // of `fencekv serve`, for every node
}

// Cluster is a cluster of fencekv processes.
type Cluster struct {
	Nodes []*Node
}

// New lays out a cluster of nodes n1, n2 and so on. It does not start them.
func New(o Options) (*Cluster, error) {
	if o.Binary == "" {
		self, err := os.Executable()
		if err != nil {
			return nil, fmt.Errorf("find this binary: %w", err)
		}
		o.Binary = self
	}
	if err := os.MkdirAll(o.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("make data directory: %w", err)
	}
	addresses, err := o.addresses()
	if err != nil {
		return nil, err
	}
	c := &Cluster{}
	var peers []string
	for i := range o.Nodes {
		n := NewNode(fmt.Sprintf("n%d", i+1), o.Dir, o.Binary, o.Flags...)
		n.SetFlag("--http", addresses[2*i])
		n.SetFlag("--raft", addresses[2*i+1])
		c.Nodes = append(c.Nodes, n)
		peers = append(peers, n.Name+"="+n.Endpoint())
	}
	if o.Nodes > 1 {
		for _, n := range c.Nodes {
			n.SetFlag("--peers", strings.Join(peers, ","))
		}
	}
	return c, nil
}

// addresses returns two for each node: for clients and for other nodes.
func (o Options) addresses() (all []string, err error) {
	if o.Port == 0 {
		return FreeAddresses(2 * o.Nodes)
	}
	for i := range o.Nodes {
		port := o.Port + 10*i
		all = append(all, fmt.Sprintf("127.0.0.1:%d", port), fmt.Sprintf("127.0.0.1:%d", port+1))
	}
	return all, nil
}

// Start starts all nodes and waits until each is ready.
func (c *Cluster) Start(ctx context.Context) error {
	for _, n := range c.Nodes {
		if err := n.Start(); err != nil {
			return err
		}
	}
	for _, n := range c.Nodes {
		if err := n.AwaitReady(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Stop asks one node after the other to stop. Those that have not stopped after limit are killed.
func (c *Cluster) Stop(limit time.Duration) error {
	var errs []error
	over := time.After(limit)
	for _, n := range c.Nodes {
		if n.Signal(syscall.SIGTERM) != nil {
			continue // it is not running
		}
		select {
		case <-n.Ended():
		case <-over:
			c.Kill()
			errs = append(errs, fmt.Errorf("%s did not stop within %s and was killed", n.Name, limit))
		}
	}
	return errors.Join(errs...)
}

// Kill ends all nodes at once.
func (c *Cluster) Kill() {
	for _, n := range c.Nodes {
		n.Kill()
	}
}

// Endpoints returns the base URL of each node.
func (c *Cluster) Endpoints() (all []string) {
	for _, n := range c.Nodes {
		all = append(all, n.Endpoint())
	}
	return all
}

// ShowLogs prints the end of each node's log.
func (c *Cluster) ShowLogs(w io.Writer) {
	for _, n := range c.Nodes {
		fmt.Fprintf(w, "--- %s\n%s\n", n.Log, n.LogEnd())
	}
}
