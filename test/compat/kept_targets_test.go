//go:build unix

package compat

import (
	"fmt"
	"slices"
	"strings"
	"syscall"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/ops/local"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// writeTargets leaves a target, and the plan that diff has saved for it with the settings of its rollout.
func writeTargets(d *desk) {
	d.start()
	d.write("before.yaml", "web: {release: 1}\nown: kept\n")
	d.fencekv("apply", "before.yaml", "prod/")
	d.write("base/web.yaml", "release: 2\nhost: localhost\n")
	d.write("prod.yaml", "web: {host: production}\n")
	d.write("prod.target.yaml", "fencekvTarget: 1\nprefix: prod/\nsource: base\nfiles: sections\n"+
		"override: [prod.yaml]\nexclude: [own]\nstages: [1]\nbake: 200ms\n")
	d.fencekv("diff", "prod.target.yaml", "--out", "prod.plan")
}

func useTargets(d *desk) {
	d.start()
	d.write("release.tmpl", `{{key "web/release"}}`)
	d.renderRelease("a", 1)
	d.renderRelease("b", 2)
	if _, progress, err := d.try(d.binary, "apply", "prod.plan"); err != nil || !strings.Contains(progress, "stage 1") {
		d.t.Fatalf("want a rollout with the plan's stages, got %v:\n%s", err, progress)
	}
	d.same("the tree", d.fencekv("export", "prod/", "--typed"), "own: kept\nweb:\n  host: production\n  release: 2\n")
	d.fencekv("diff", "prod.target.yaml", "--exit-code")
}

// writeStops leaves the rollout of a target whose canary and its successor have both stopped in good order.
func writeStops(d *desk) {
	d.start()
	d.fencekv("put", "prod/release", "1")
	d.write("release.tmpl", `{{key "release"}}`)
	d.write("prod.yaml", "release: 2")
	d.write("prod.target.yaml", "fencekvTarget: 1\nprefix: prod/\nsource: prod.yaml\nstages: [1]\nbake: 1h\n")
	canary := d.renderRelease("a", 1)
	d.renderRelease("b", 2)
	stopCanary := func() {
		check(d.t, canary.Signal(syscall.SIGTERM))
		<-canary.Ended()
		d.write("a", "")
	}
	pipeline := d.background("apply", "apply", "prod.target.yaml")
	defer pipeline.Kill()
	harness.Await(d.t, "the first trial", d.isOnTrial)
	stopCanary()
	check(d.t, canary.Start())
	harness.Await(d.t, "the second trial", d.isOnTrial)
	pipeline.Kill()
	stopCanary()
	d.checkStopsAllowed()
}

func useStops(d *desk) {
	d.start()
	d.checkStopsAllowed()
	d.same("the release that is held back", d.fencekv(printRelease...), "1\n")
}

func (d *desk) checkStopsAllowed() {
	stages := d.rolloutStatus().Stages
	d.same("the failure of the rollout", stages.Failure, "")
	d.same("the services that must outlast the bake", fmt.Sprint(len(stages.Trials.Survivors)), "1")
}

// renderRelease starts a consumer of prod/ that writes release.tmpl to the file name. It returns once that many
// consumers are healthy.
func (d *desk) renderRelease(name string, healthy int64) *local.Process {
	p := d.background(name, "render", "--watch", "--name", name, "--prefix", "prod/", "release.tmpl:"+name)
	d.t.Cleanup(p.Kill)
	harness.Await(d.t, "the consumer "+name, func() bool { return d.rolloutStatus().Counts.Healthy == healthy })
	return p
}

// isOnTrial reports whether the consumer a is healthy with release 2 during a rollout.
func (d *desk) isOnTrial() bool {
	s := d.rolloutStatus()
	if s.Rollout == nil || d.read("a") != "2" {
		return false
	}
	return slices.ContainsFunc(s.Consumers, func(c wire.Consumer) bool { return c.Name == "a" && c.State == wire.ConsumerHealthy })
}
