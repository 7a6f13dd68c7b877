//go:build linux

package system

import (
	"bytes"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/issuer"
)

// If this fails, an operator who can only reach the load balancer is told to recover a healthy cluster.
func TestDoctorBehindBalancer(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, 3, harness.Steady)
	firewall, err := net.Listen("tcp", "127.0.0.1:0") // never responds
	if err != nil {
		t.Fatal(err)
	}
	defer firewall.Close()
	var turn atomic.Int64
	balancer := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			to, _ := url.Parse(c.Nodes[turn.Add(1)%3].URL)
			r.SetURL(to)
		},
		ModifyResponse: func(r *http.Response) error {
			defer r.Body.Close()
			body, err := io.ReadAll(r.Body)
			for _, n := range c.Nodes {
				body = bytes.ReplaceAll(body, []byte(n.URL), []byte("http://"+firewall.Addr().String()))
			}
			r.Body = io.NopCloser(bytes.NewReader(body))
			r.Header.Del("Content-Length")
			return err
		},
	})
	defer balancer.Close()
	run := func(command string) (string, int) {
		cmd := exec.Command(os.Getenv(harness.BinaryVariable), command, "--addr", balancer.URL)
		out, _ := cmd.CombinedOutput()
		return strings.Join(strings.Fields(string(out)), " "), cmd.ProcessState.ExitCode()
	}
	// A busy disk can fail other checks, so the row counts and not the exit code.
	if out, _ := run("doctor"); !strings.Contains(out, "warn quorum Writes work, so the cluster has a quorum") || strings.Count(out, "Can't ask n") != 2 || strings.Contains(out, "recover") {
		t.Errorf("doctor says: %s", out)
	}
	if out, code := run("status"); code != wire.ExitServer || !strings.Contains(out, "the quorum works") || strings.Count(out, "no response from n") != 2 {
		t.Errorf("status exits with %d and says: %s", code, out)
	}
}

// If this fails, workers that log in lose their locks when the clock of one node jumps.
func TestLoginsOutlastWrongClock(t *testing.T) {
	t.Parallel()
	if runtime.GOARCH != "amd64" {
		t.Skip("harness.WallClock needs amd64")
	}
	i := issuer.Start(t)
	c := harness.StartProtected(t, 3, harness.Steady)
	wrong := c.Leader()
	harness.Decode[wire.AccessChanged](t, wrong.Send(t, "POST", wire.RouteAccess, nil, wire.AccessChange{
		Principals: []wire.Principal{{Name: "job", Grants: []wire.Grant{{Prefix: "jobs/", Rights: []string{"write"}}}}},
		Issuers:    []wire.Issuer{{Name: "ci", URL: i.URL, Audience: issuer.Audience, Mappings: []wire.Mapping{{Subject: "main", Principal: "job"}}}},
	}))
	clock, err := harness.FindWallClock(os.Getenv(harness.BinaryVariable))
	if err == nil {
		err = clock.Set(wrong.Pid(), 2*time.Hour)
	}
	if err != nil {
		t.Fatal(err)
	}
	harness.Await(t, "another leader", func() bool { return c.Leader() != wrong })
	c.AwaitReady()
	caller := wrong.Client
	caller.Secret = i.Token("main", time.Now().Add(time.Hour), nil)
	login := harness.Decode[wire.LoggedIn](t, caller.Send(t, "POST", wire.RouteLogin, nil, nil))
	if lasts := time.Duration(login.RemainingMs) * time.Millisecond; lasts < time.Minute || lasts > time.Hour+time.Minute {
		t.Errorf("the login lasts %s", lasts)
	}
	caller.Secret = login.Secret
	if a := caller.Send(t, "PUT", "/v1/kv/jobs/a", nil, "done"); a.Status != http.StatusCreated {
		t.Errorf("a write through the node with the wrong clock gets %s", a)
	}
}
