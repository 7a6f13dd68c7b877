package local

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"time"
)

// ErrPortTaken means that a node could not start because another program listens on one of its ports.
var ErrPortTaken = errors.New("another program has taken a port of the node")

// Node is one fencekv process. It keeps its data and its addresses when it is started again.
type Node struct {
	Process
}

// NewNode returns a node with its data and its log under dir. It needs --http and --raft before its
// first start.
func NewNode(name, dir, binary string, flags ...string) *Node {
	return &Node{Process{
		Name: name, Binary: binary, Log: filepath.Join(dir, name+".log"),
		Args: append([]string{"serve", "--name", name, "--data", filepath.Join(dir, name)}, flags...),
	}}
}

// SetFlag sets a flag for the next start. An empty value removes it.
func (n *Node) SetFlag(flag, value string) {
	if i := slices.Index(n.Args, flag); i >= 0 {
		n.Args = slices.Delete(slices.Clone(n.Args), i, i+2)
	}
	if value != "" {
		n.Args = append(slices.Clip(n.Args), flag, value)
	}
}

// Flag returns the value of a flag, or an empty string if it is not set.
func (n *Node) Flag(flag string) string {
	if i := slices.Index(n.Args, flag); i >= 0 {
		return n.Args[i+1]
	}
	return ""
}

// Data returns the path of the data directory.
func (n *Node) Data() string { return n.Flag("--data") }

// Endpoint returns the base URL for clients.
func (n *Node) Endpoint() string {
	if n.Flag("--tls-cert") != "" {
		return "https://" + n.Flag("--http")
	}
	return "http://" + n.Flag("--http")
}

// probe opens a connection for each request, so that none is left open to a node that is killed. It
// accepts every certificate, because it only asks whether a process on this machine is ready.
var probe = &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{
	DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
}}

// Ready reports whether the node says that it is ready.
func (n *Node) Ready() bool {
	answer, err := probe.Get(n.Endpoint() + "/readyz")
	if err != nil {
		return false
	}
	answer.Body.Close()
	return answer.StatusCode == http.StatusOK
}

// AwaitReady waits until the node is ready. It gives up when the process ends.
func (n *Node) AwaitReady(ctx context.Context) error {
	for !n.Ready() {
		select {
		case <-n.Ended():
			if taken(n.Flag("--http")) || taken(n.Flag("--raft")) {
				return fmt.Errorf("%s: %w; see %s", n.Name, ErrPortTaken, n.Log)
			}
			return fmt.Errorf("%s exited before it was ready; see %s", n.Name, n.Log)
		case <-ctx.Done():
			return fmt.Errorf("%s is not ready: %w; see %s", n.Name, ctx.Err(), n.Log)
		case <-time.After(10 * time.Millisecond):
		}
	}
	return nil
}
