package main

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/configuration/advice"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// pipeListener accepts the connections of its dial.
type pipeListener struct {
	conns chan net.Conn
	ctx   context.Context
	close context.CancelFunc
}

func (l *pipeListener) Addr() net.Addr { return &net.TCPAddr{} }
func (l *pipeListener) Close() error   { l.close(); return nil }

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.ctx.Done():
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) dial(context.Context, string, string) (net.Conn, error) {
	near, far := net.Pipe()
	select {
	case l.conns <- far:
		return near, nil
	case <-l.ctx.Done():
		return nil, net.ErrClosed
	}
}

// runWithStatus runs a command that reads made-up statuses of app/. status gets the time since the command's start.
func (c *company) runWithStatus(status func(time.Duration) *wire.RolloutStatus, line string, want int, pattern string) {
	c.t.Helper()
	began, transport := time.Now(), &http.Transport{DialContext: c.store.Dial}
	defer transport.CloseIdleConnections()
	front := &http.Server{Handler: &httputil.ReverseProxy{
		Transport: transport,
		Rewrite:   func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", r.In.Host },
		ModifyResponse: func(r *http.Response) error {
			s := status(time.Since(began))
			unreadable := func(string) *wire.RolloutStatus { return nil }
			s.Advice = advice.ForStatus(s, unreadable)
			var response any = s
			if r.Request.URL.Path == wire.RouteRollouts {
				tree := wire.FollowedTree{Prefix: s.Prefix, State: s.State, Counts: s.Counts, ContinuedBy: s.Rollout.ContinuedBy}
				page := &wire.Rollouts{Rollouts: []wire.Rollout{*s.Rollout}, Trees: []wire.FollowedTree{tree}, Causes: s.Causes}
				advice.AddToList(page, map[string]*wire.Rollout{s.Prefix: s.Rollout}, unreadable)
				response = page
			}
			body, err := json.Marshal(response)
			r.Body.Close()
			r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), -1
			r.Header.Del("Content-Length")
			return err
		},
	}}
	listener := &pipeListener{conns: make(chan net.Conn)}
	listener.ctx, listener.close = context.WithCancel(c.t.Context())
	c.running.Go(func() { front.Serve(listener) })
	defer front.Close()

	var out strings.Builder
	args := append(strings.Fields(line), "--addr", c.store.Endpoints()[0])
	code := execute(c.t.Context(), &cli.App{Stdout: &out, Stderr: &out, Dial: listener.dial}, args)
	if code != want || !regexp.MustCompile(pattern).MatchString(out.String()) {
		c.t.Errorf("%s: exit code %d, want %d and %q in:\n%s", line, code, want, pattern, &out)
	}
}

// orphanedStatus has an unattended rollout whose job has died in the first stage.
func orphanedStatus(continuedBy string) *wire.RolloutStatus {
	return &wire.RolloutStatus{
		Prefix: "app/", State: wire.RolloutStuck, Revision: 9, HeldBy: "app/", Counts: wire.ConsumerCounts{Healthy: 1, Waiting: 2},
		Rollout: &wire.Rollout{
			Prefix: "app/", Phase: wire.PhaseStuck, Holder: "ci", Token: 3, Revision: 9, Unattended: true, ContinuedBy: continuedBy,
			Stage: &wire.Stage{Sizes: []string{"1"}, Number: 1},
		},
	}
}

func statusEndedByNode(phase string) *wire.RolloutStatus {
	return &wire.RolloutStatus{
		Prefix: "app/", State: wire.RolloutHealthy, Revision: 9, Counts: wire.ConsumerCounts{Healthy: 3},
		Rollout: &wire.Rollout{Prefix: "app/", Phase: phase, Holder: "ci", Token: 3, Revision: 9, EndedBy: "node n2", EndedByNode: true},
	}
}

// If this fails, on-call is sent to end a rollout that a node takes care of, or waits for a node that never comes.
func TestStatusOfUnattendedRollout(t *testing.T) {
	failing := orphanedStatus("n1")
	failing.Counts = wire.ConsumerCounts{Refused: 1, Waiting: 2}
	failing.Causes = []wire.Cause{{
		Found: true, Consumers: 1, Suspects: []wire.SuspectChange{{Prefix: "app/", Revision: 9}},
		Rollout: &wire.RolloutRef{Prefix: "app/", Phase: wire.PhaseStuck, Revision: 9},
	}}
	refused := orphanedStatus("")
	refused.Rollout.Unattended, refused.Rollout.Obstacle = false, "its record is too old"
	const (
		status = "rollout status app/"
		calm   = "\nNobody has to act. An abort, an accept or the next job still overrules the node\nTo follow the rollout: .* --watch --addr \\S+\n\\z"
	)
	inEmptyCompany(t, func(c *company) {
		for _, test := range []struct {
			status  *wire.RolloutStatus
			line    string
			code    int
			pattern string
		}{
			{orphanedStatus("n1"), status, 0, "^state +continuing: .*\n(.*\n)*.* will finish or undo it" + calm},
			{orphanedStatus("n1"), "rollout status", 0, "app/ +continuing on node n1"},
			{failing, status, wire.ExitRollout, "newest values\nThe pipeline is gone. Node n1 .* about to undo its change" + calm},
			{failing, "rollout status", wire.ExitRollout, "1 consumer fails since .*\n.* about to undo its change" + calm},
			{orphanedStatus(""), status, wire.ExitRollout, "The leader should continue the rollout.*\nTo undo it"},
			{orphanedStatus(""), "rollout status", wire.ExitRollout, "a rollout is stuck"},
			{refused, status + " --watch", wire.ExitRollout, `(?s)\Astate.*No node continues the rollout, because its record is too old\nTo undo it`},
			{statusEndedByNode(wire.PhaseDone), "rollout abort app/", wire.ExitUsage, "node n2 has finished the rollout"},
		} {
			c.runWithStatus(func(time.Duration) *wire.RolloutStatus { return test.status }, test.line, test.code, test.pattern)
		}
	})
}

// If this fails, --watch reports a failure for a rollout that a node finishes, or success for one that it undoes.
func TestWatchFollowsNode(t *testing.T) {
	// The second wait for a leader is that after an election.
	story := func(end *wire.RolloutStatus) func(time.Duration) *wire.RolloutStatus {
		return func(since time.Duration) *wire.RolloutStatus {
			steps := []*wire.RolloutStatus{orphanedStatus(""), orphanedStatus("n1"), orphanedStatus(""), orphanedStatus("n2"), end}
			return steps[min(int(since/(40*time.Second)), len(steps)-1)]
		}
	}
	const (
		watch = "rollout status app/ --watch"
		steps = `(?s)\Athe pipeline is gone.*node n1 continues: 1 of 3.*waiting for the leader.*node n2 continues.*`
	)
	inEmptyCompany(t, func(c *company) {
		c.runWithStatus(story(statusEndedByNode(wire.PhaseDone)), watch, 0, steps+"finished by +node n2")
		c.runWithStatus(story(statusEndedByNode(wire.PhaseRolledBack)), watch, wire.ExitRollout, steps+"was undone by node n2")
		c.runWithStatus(story(orphanedStatus("")), watch, wire.ExitRollout, steps+"the rollout is stuck")
	})
}
