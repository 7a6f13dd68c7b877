// Package clienttest lets you test code that uses package client against a real fencekv node. The
// node runs inside your test, with its files in a temporary directory:
//
//	server := clienttest.New(t)
//	c := server.Client()
//
// To test how your code handles failures, let the server lose requests and answers with
// LoseRequests and LoseAnswers. A client's calls share a connection, so a loss also interrupts its
// other open calls. The client sends them again.
//
// Import this package only in tests, because it contains the whole server. That doesn't build with
// hashicorp/raft 1.8.0 or hashicorp/go-metrics 0.7.0. If "go get -u" has raised them, go back:
//
//	go get github.com/hashicorp/raft@v1.7.3 github.com/hashicorp/go-metrics@v0.5.4
package clienttest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/httpapi/server"
	"github.com/fencekv/fencekv/httpapi/wire/lossy"
)

// startTimeout limits how long a node may take to start or stop. Usually it takes well under a
// second.
const startTimeout = 30 * time.Second

// Server is a cluster of one node. Its methods may be called from several goroutines.
type Server struct {
	// URL is the endpoint of the node. Use it if you want to create a client with your own Config.
	URL string

	dir    string
	server *server.Server
	client *client.Client
	losses lossy.Losses
}

// New starts a node and stops it when the test ends. If the node does not start, the test fails.
func New(t testing.TB) *Server {
	t.Helper()
	s, err := Start()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Errorf("clienttest: %v", err)
		}
	})
	return s
}

// Start starts a node without a testing.TB, for example in an Example function. Call Close to stop
// it.
func Start() (*Server, error) {
	s := &Server{}
	if err := s.open(); err != nil {
		return nil, fmt.Errorf("clienttest: %w", errors.Join(err, s.Close()))
	}
	return s, nil
}

func (s *Server) open() (err error) {
	if s.dir, err = os.MkdirTemp("", "clienttest-"); err != nil {
		return err
	}
	s.server, err = server.Start(server.Options{
		HTTP: "127.0.0.1:0",
		Node: cluster.Config{
			Name: "test", Dir: s.dir, RaftBind: "127.0.0.1:0", RTT: 2 * time.Millisecond, Build: "clienttest", SmallNumbers: true,
		},
		Wrap: s.losses.Wrap,
	})
	if err != nil {
		return err
	}
	s.URL = s.server.URL
	if s.client, err = client.New(client.Config{Endpoints: []string{s.URL}}); err != nil {
		return err
	}
	return s.waitUntilReady()
}

// waitUntilReady waits until the node is the leader.
func (s *Server) waitUntilReady() error {
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	for {
		_, err := s.server.Node.Read(ctx)
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("the node is not ready: %w", err)
		case <-time.After(5 * time.Millisecond):
		}
	}
}

// Client returns a client for the server. Every call returns the same one, and Close closes it.
func (s *Server) Client() *client.Client { return s.client }

// LoseRequests makes the server lose the next n requests. It closes their connections, and they
// have no effect. With a negative n, it loses all requests until you call LoseRequests(0).
func (s *Server) LoseRequests(n int) { s.losses.LoseRequests(n) }

// LoseAnswers makes the server lose the answers to the next n changes. The changes take effect, but
// the connections close before the answers are sent. With a negative n, it loses all such answers
// until you call LoseAnswers(0).
func (s *Server) LoseAnswers(n int) { s.losses.LoseAnswers(n) }

// Close stops the node and deletes its files.
func (s *Server) Close() error {
	var errs []error
	if s.client != nil {
		s.client.Close()
	}
	if s.server != nil {
		errs = append(errs, s.server.Close(startTimeout))
	}
	return errors.Join(append(errs, os.RemoveAll(s.dir))...)
}
