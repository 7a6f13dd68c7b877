//go:build unix

package compat

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// writeCanaries leaves a service whose canary has failed with one write. A second canary has passed a later write,
// and an urgent one has needed none. All consumers have stopped, so only the service's record knows that.
func writeCanaries(d *desk) {
	d.start()
	d.write("prod.yaml", "rps: 100\nlevel: info\nsale: open\n")
	d.fencekv("apply", "prod.yaml", "prod/")
	d.write("service.tmpl", `{{key "rps"}} {{key "level"}} {{key "sale"}}`)
	consumers := []*local.Process{d.renderService("a"), d.renderService("b"), d.renderService("c")}
	harness.Await(d.t, "three healthy consumers", func() bool { return d.rolloutStatus().Counts.Healthy == 3 })
	d.fencekv("put", "prod/rps", "0")
	harness.Await(d.t, "the canary to fail", func() bool { return d.rolloutStatus().Counts.Refused == 1 })
	d.fencekv("put", "prod/level", "debug")
	d.awaitRendered("100 debug open", 2, consumers)
	d.fencekv("put", "prod/sale", "closed", "--now")
	d.awaitRendered("100 debug closed", 2, consumers)
	for _, p := range slices.Backward(consumers) {
		check(d.t, p.Signal(syscall.SIGTERM))
		<-p.Ended()
		d.run("rm", p.Name)
	}
	harness.Await(d.t, "the end of all reports", func() bool {
		return !strings.Contains(d.fencekv("ls", wire.RolloutPrefix+"prod/"), wire.ConsumerInfix)
	})
}

// useCanaries starts the service again. Only a new canary may get the failed write.
func useCanaries(d *desk) {
	d.start()
	d.same("the stored value", d.fencekv("get", "prod/rps"), "0\n")
	d.same("the urgency of the last write", fmt.Sprint(d.node.Entry(d.t, "prod/sale").Now), "true")
	consumers := []*local.Process{d.renderService("a"), d.renderService("b"), d.renderService("c")}
	d.awaitRendered("100 debug closed", 2, consumers)
	harness.Await(d.t, "a canary that fails with prod/rps alone", func() bool {
		return slices.ContainsFunc(d.rolloutStatus().Canaries, func(c wire.Canary) bool {
			return c.Failing && len(c.Keys) == 1 && c.Keys[0].Key == "prod/rps"
		})
	})
	d.fencekv("rollback", "prod/rps")
	d.awaitRendered("100 debug closed", 3, consumers)
}

// renderService starts a consumer of prod/ that writes service.tmpl to the file name, and is sick while rps is 0.
func (d *desk) renderService(name string) *local.Process {
	p := d.background(name, "render", "--watch", "--name", name, "--prefix", "prod/",
		"--health", "grep -q '^100 ' "+name, "--healthy-within", "2s", "service.tmpl:"+name)
	d.t.Cleanup(p.Kill)
	return p
}

// awaitRendered waits until at least count consumers have a text in their files.
func (d *desk) awaitRendered(text string, count int, consumers []*local.Process) {
	d.t.Helper()
	harness.Await(d.t, fmt.Sprintf("%d consumers to have %q", count, text), func() bool {
		have := 0
		for _, p := range consumers {
			if rendered, _ := os.ReadFile(d.path(p.Name)); string(rendered) == text { // it may not exist yet
				have++
			}
		}
		return have >= count
	})
}
