//go:build linux

package clients

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/kit/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Run(m)) }

// driver serves the routes that the package comment describes.
type driver struct {
	t      *testing.T
	url    string
	routes *http.ServeMux
	tasks  chan func() // run by the test's goroutine, because the harness calls t.Fatal
	paths  atomic.Int64
}

// drive runs a program with a driver, and returns its output. If the program fails, so does the test.
func drive(t *testing.T, program *exec.Cmd) string {
	t.Helper()
	d := &driver{t: t, routes: http.NewServeMux(), tasks: make(chan func())}
	server := httptest.NewServer(d.routes)
	t.Cleanup(server.Close)
	d.url = server.URL
	handle(d, "/clusters", inTest(d, d.startCluster))

	var output bytes.Buffer
	program.Env = append(program.Environ(), "FENCEKV_TEST_DRIVER="+d.url)
	program.Stdout, program.Stderr = &output, &output
	program.SysProcAttr, program.WaitDelay = local.ChildAttributes(), time.Second
	if err := program.Start(); err != nil {
		t.Fatal(err)
	}
	killGroup := func() { _ = syscall.Kill(-program.Process.Pid, syscall.SIGKILL) } // fails if all have ended
	defer killGroup()
	defer time.AfterFunc(3*harness.Patience, killGroup).Stop()
	ended := make(chan error, 1)
	go func() { ended <- program.Wait() }()
	for {
		select {
		case task := <-d.tasks:
			task()
		case err := <-ended:
			if err != nil {
				t.Fatalf("%s: %v\n%s", program, err, &output)
			}
			return output.String()
		}
	}
}

type clusterOptions struct {
	Nodes       int
	Flags       []string
	Access, TLS bool
}

func (d *driver) startCluster(o clusterOptions) any {
	start, tlsDir := harness.Start, ""
	if o.Access {
		start = harness.StartProtected
	}
	if o.TLS {
		tlsDir = filepath.Join(d.t.TempDir(), "tls")
		if output, err := harness.Command("tls", "init", tlsDir, "--node", "n1=127.0.0.1", "--client", "web"); err != nil {
			d.t.Fatalf("%v\n%s", err, output)
		}
		files := tlsDir + "/nodes/n1/"
		o.Flags = append(o.Flags, "--tls-cert", files+"cert.pem", "--tls-key", files+"key.pem",
			"--tls-ca", files+"ca.pem", "--tls-client-ca", files+"ca.pem")
	}
	c := start(d.t, cmp.Or(o.Nodes, 1), o.Flags...)
	var endpoints []string
	for _, n := range c.Nodes {
		endpoints = append(endpoints, n.Endpoint())
	}

	path := d.newPath()
	for name, action := range map[string]func(*harness.Node){
		"/kill": (*harness.Node).Kill, "/stop": (*harness.Node).Stop, "/start": (*harness.Node).Start,
		"/pause": (*harness.Node).Pause, "/resume": (*harness.Node).Resume,
	} {
		handle(d, path+name, inTest(d, func(which struct{ Node int }) any {
			action(c.Nodes[which.Node])
			return nil
		}))
	}
	handle(d, path+"/leader", inTest(d, func(struct{}) any {
		return map[string]int{"node": slices.Index(c.Nodes, c.Leader())}
	}))
	handle(d, path+"/gate", func(struct{}) any { return d.openGate(endpoints) })
	return map[string]any{"url": d.url + path, "endpoints": endpoints, "secret": c.Nodes[0].Secret, "tlsDir": tlsDir}
}

func (d *driver) openGate(nodes []string) any {
	g, path := newGate(d.t, nodes), d.newPath()
	handle(d, path+"/faults", func(faults []fault) any { g.setFaults(faults); return nil })
	handle(d, path+"/requests", func(struct{}) any { return g.recorded() })
	handle(d, path+"/release", func(struct{}) any { g.release(); return nil })
	handle(d, path+"/cut", func(struct{}) any { g.cut(); return nil })
	handle(d, path+"/reroute", func(to struct{ Endpoints []string }) any { g.reroute(to.Endpoints); return nil })
	var endpoints []string
	for _, proxy := range g.proxies {
		endpoints = append(endpoints, proxy.URL)
	}
	return map[string]any{"url": d.url + path, "endpoints": endpoints}
}

func (d *driver) newPath() string { return fmt.Sprint("/", d.paths.Add(1)) }

// handle adds a route that reads and writes JSON.
func handle[T any](d *driver, path string, serve func(T) any) {
	d.routes.HandleFunc("POST "+path, func(w http.ResponseWriter, r *http.Request) {
		var body T
		decoder := json.NewDecoder(r.Body)
		decoder.DisallowUnknownFields()
		if err := decoder.Decode(&body); err != nil && !errors.Is(err, io.EOF) {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		_ = json.NewEncoder(w).Encode(serve(body)) // the program notices if this fails
	})
}

// inTest makes serve run in the test's goroutine.
func inTest[T any](d *driver, serve func(T) any) func(T) any {
	return func(body T) (answer any) {
		done := make(chan struct{})
		select {
		case d.tasks <- func() { defer close(done); answer = serve(body) }:
			<-done
		case <-d.t.Context().Done():
		}
		return answer
	}
}
