//go:build linux

package clients

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/counterparts"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, a worker of gunicorn --preload keeps old values, or runs a change before its stage.
func TestGunicorn(t *testing.T) {
	gunicorn, pydantic := pinned(t, "gunicorn"), pinned(t, "pydantic")
	s := newConfigService(t, startConfigNode(t))
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	s.check(err)
	defer listener.Close()
	socket, err := listener.File()
	s.check(err)
	defer socket.Close()
	packages, err := filepath.Glob(pydantic.Bin + "/../lib/*/site-packages")
	s.check(err)
	s.program = func(t *testing.T, env []string) *exec.Cmd {
		cmd := clientProgram(t, env, []string{gunicorn.Main(t), "--preload", "--no-control-socket", "--bind", "fd://3", "web:app"})
		cmd.ExtraFiles = []*os.File{socket}
		return cmd
	}
	master := s.start("PYTHONDONTWRITEBYTECODE=1", "PYTHONPATH=consumers:../../clients/python/src:"+strings.Join(packages, ":"))
	version, _ := receive(t, "the version", master.shown)
	pydantic.Met(t, version)
	get := func() (mode string, worker int) {
		response, err := (&http.Client{Timeout: harness.Patience}).Get("http://" + listener.Addr().String())
		s.check(err)
		defer response.Body.Close()
		_, err = fmt.Fscan(response.Body, &mode, &worker)
		s.check(err)
		return mode, worker
	}
	consumerOf := func(worker int) *consumer { return &consumer{name: fmt.Sprint(master.name, ":", worker)} }
	serves := func(want string) int {
		t.Helper()
		mode, worker := get()
		if mode != want {
			t.Fatalf("the worker runs %q, want %q", mode, want)
		}
		s.awaitReport(consumerOf(worker), wire.ConsumerHealthy, 0)
		return worker
	}

	first := serves("good")
	s.rollOut("better")(0, "2 of 2 consumers healthy")
	s.rollOut("hunter2")(9, "ValidationError for mode")
	serves("better")

	// The master is the oldest consumer, but the worker becomes the canary. Its successor is none.
	ended := s.rollOut("risky", "--bake", "10m", "--repeat-trial=false")
	harness.Await(t, "the worker is admitted", func() bool { mode, _ := get(); return mode == "risky" })
	s.check(syscall.Kill(first, syscall.SIGTERM))
	ended(9, "stopped")
	second := serves("better")
	s.checkFarewells(1)

	// By default, a recycled worker hands the trial to its successor, and not to the master, which serves nothing.
	ended = s.rollOut("daring", "--bake", "10m")
	harness.Await(t, "the worker is admitted", func() bool { mode, _ := get(); return mode == "daring" })
	s.check(syscall.Kill(second, syscall.SIGTERM))
	harness.Await(t, "its successor is admitted", func() bool { mode, worker := get(); return mode == "daring" && worker != second })
	s.run("", "rollout", "abort", s.root+"web/", "--yes")(0, "")
	ended(9, "abort")
	harness.Await(t, "the undo arrives", func() bool { mode, _ := get(); return mode == "better" })
	third := serves("better")

	// The worker is also the canary of writes without a rollout, because it is younger than the master.
	refusesWithoutValues(s, consumerOf(third), "raised ValidationError")
	s.check(master.cmd.Process.Signal(syscall.SIGTERM))
	receive(t, "the exit", master.shown)
	s.checkFarewells(4)
}

// If this fails, a schema of zod can't check a configuration, or its errors put a secret into a report.
func TestZod(t *testing.T) {
	zod := pinned(t, "zod")
	s := newConfigService(t, startConfigNode(t))
	s.program = func(t *testing.T, env []string) *exec.Cmd { return scriptProgram(t, env, "consumers/zod.mjs") }
	p := s.start("ZOD=" + filepath.Join(zod.Bin, "../lib") + "/")
	version, _ := receive(t, "the version", p.shown)
	zod.Met(t, version)
	s.expect(p, "started", "GOOD")
	s.awaitReport(p, wire.ConsumerHealthy, 0)
	s.rollOut("better")(0, "")
	s.expect(p, "change", "BETTER")
	s.rollOut("hunter2")(9, "ZodError for mode")
	refusesWithoutValues(s, p, "threw ZodError")
	s.stop(p, "BETTER")
}

func refusesWithoutValues(s *configService, p *consumer, how string) {
	harness.Decode[wire.Written](s.t, s.node.Put(s.t, s.root+"local/tokens", `{"hunter2":"x"}`, harness.Header{"Content-Type": wire.TypeJSON}))
	got := s.awaitReport(p, wire.ConsumerRefused, s.put("local/db/id", "hunter2")).Reason
	if want := "the program " + how + " for db.id, tokens; see its log"; got != want {
		s.t.Errorf("the reason is %q, want %q", got, want)
	}
}

func pinned(t *testing.T, kind string) *counterparts.Counterpart {
	chosen := counterparts.Chosen(t, kind)
	if chosen == nil {
		t.Skip("make suite NAME=matrix runs this")
	}
	return chosen
}
