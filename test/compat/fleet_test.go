//go:build unix

package compat

import (
	"net/http"
	"os"
	"path/filepath"
	"syscall"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// fleet is real consumers of the key web/release: exec --watch and render --watch of both builds. The
// commands of exec become healthy only when the test says so, which keeps a rollout under way.
type fleet struct {
	*upgrade
	dir       string
	consumers []*local.Process // each keeps its value in a file with its name
}

func (u *upgrade) startFleet() *fleet {
	f := &fleet{upgrade: u, dir: u.t.TempDir()}
	f.write("template", `{{key "release"}}`)
	f.write("works-1", "")
	u.mustRun(u.old, "put", "web/release", "1")
	for build, binary := range map[string]string{"old": u.old, "new": thisBuild()} {
		for command, args := range map[string][]string{
			"exec": {
				"--check", "test -e works-$(cat exec-" + build + ")", "--check-timeout", "1h",
				"--", "sh", "-c", "printf $RELEASE >exec-" + build + "; exec tail -f /dev/null",
			},
			"render": {"template:render-" + build, "--exec", "true"},
		} {
			name := command + "-" + build
			watch := []string{command, "--watch", "--name", name, "--prefix", "web/", "--wait", "10ms:1s"}
			f.consumers = append(f.consumers, f.start(name, binary, append(watch, args...)...))
		}
	}
	f.awaitHealthy("1")
	return f
}

// start runs a command of the administrator until the end of the test.
func (f *fleet) start(name, binary string, args ...string) *local.Process {
	p := &local.Process{Name: name, Binary: "env", Log: filepath.Join(f.dir, name+".log")}
	p.Args = append(append(append([]string{"-C", f.dir}, f.variables()...), binary), args...)
	check(f.t, p.Start())
	f.t.Cleanup(func() {
		if f.t.Failed() {
			f.t.Logf("end of the log of %s:\n%s", name, p.LogEnd())
		}
		_ = p.Signal(syscall.SIGTERM) // fails if it has ended
		defer p.Kill()
		harness.Await(f.t, name+" to end", func() bool { return !p.Runs() })
	})
	return p
}

// register lists a server. The result checks that its key has been there ever since.
func (f *fleet) register(binary string) (checkListed func()) {
	const key = "servers/a"
	p, n := f.start("register", binary, "register", key, "--value", "192.0.2.1", "--ttl", "30s"), f.Nodes[0]
	harness.Await(f.t, "a registration", func() bool { return n.Get(f.t, key).Status == http.StatusOK })
	created := n.Entry(f.t, key).CreateRevision
	return func() {
		if now := n.Entry(f.t, key).CreateRevision; now != created || !p.Runs() {
			f.t.Fatalf("the registration of revision %d has ended. The key is now of revision %d", created, now)
		}
	}
}

func (f *fleet) status() wire.RolloutStatus {
	return decode[wire.RolloutStatus](f.t, f.Nodes[0].Send(f.t, "GET", wire.RouteRollouts+"/web/", nil, nil).Body)
}

// awaitHealthy waits until all consumers have a value, and report that it works.
func (f *fleet) awaitHealthy(value string) {
	f.t.Helper()
	for _, p := range f.consumers {
		harness.Await(f.t, p.Name+" to have the value "+value, func() bool {
			text, _ := os.ReadFile(filepath.Join(f.dir, p.Name)) // it may not exist yet
			return string(text) == value
		})
	}
	harness.Await(f.t, "healthy consumers", func() bool { return int(f.status().Counts.Healthy) == len(f.consumers) })
}

func (f *fleet) write(name, text string) {
	check(f.t, os.WriteFile(filepath.Join(f.dir, name), []byte(text), 0o600))
}

// rollout is a running apply --rollout.
type rollout struct {
	*fleet
	pipeline *local.Process
	value    string
}

// startRollout returns when one exec tries the value, and the other waits for its turn.
func (f *fleet) startRollout(binary, value string) *rollout {
	f.write("web.yaml", "release: "+value)
	f.write("web.target.yaml", "fencekvTarget: 2\nprefix: web/\nsource: web.yaml\nprune: false\nstages: []\nbake: 0s\nrepeat-trial: false\n")
	r := &rollout{fleet: f, value: value}
	r.pipeline = f.start("apply-"+value, binary, "apply", "web.target.yaml", "--rollout-timeout", "1h", "--min-consumers", "4")
	r.checkUnderWay()
	return r
}

// checkUnderWay fails the test if the pipeline has ended, or a consumer no longer reports.
func (r *rollout) checkUnderWay() {
	r.t.Helper()
	harness.Await(r.t, "a rollout that waits for exec", func() bool {
		s := r.status()
		if !r.pipeline.Runs() {
			r.t.Fatalf("the rollout has ended: %+v", s)
		}
		return s.Rollout != nil && s.Rollout.Phase == wire.PhaseRolling && s.Counts == wire.ConsumerCounts{Healthy: 2, Trying: 1, Waiting: 1}
	})
}

func (r *rollout) finish() {
	r.t.Helper()
	r.write("works-"+r.value, "")
	harness.Await(r.t, "the rollout to end", func() bool { return !r.pipeline.Runs() })
	if s := r.status(); !r.pipeline.State().Success() || s.Rollout.Phase != wire.PhaseDone {
		r.t.Fatalf("apply --rollout: %s, and the rollout is %+v", r.pipeline.State(), s.Rollout)
	}
	r.awaitHealthy(r.value)
}
