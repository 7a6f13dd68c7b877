//go:build unix

package compat

import (
	"fmt"
	"slices"
	"strings"
	"syscall"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/local"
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

// writeHotfixes leaves a target of version 2 with two hotfixes, and a saved plan that may replace one of them.
func writeHotfixes(d *desk) {
	d.start()
	d.write("prod.target.yaml", "fencekvTarget: 2\nprefix: prod/\nsource: prod.yaml\nrollout: false\n")
	d.write("prod.yaml", "rps: 100\nworkers: 8\n")
	d.fencekv("apply", "prod.target.yaml", "--rollout=false")
	d.fencekv("put", "prod/rps", "10")
	d.fencekv("put", "prod/workers", "2")
	d.write("prod.yaml", "rps: 100\nworkers: 2\n")
	d.fencekv("diff", "prod.target.yaml", "--replace-hotfix", "rps", "--out", "prod.plan")
}

func useHotfixes(d *desk) {
	d.start()
	d.refused("--replace-hotfix", d.binary, "apply", "prod.target.yaml")
	d.fencekv("apply", "prod.plan")
	d.write("prod.yaml", "rps: 100\nworkers: 8\n")
	d.refused("--replace-hotfix", d.binary, "apply", "prod.target.yaml")
	d.same("the tree", d.fencekv("export", "prod/", "--typed"), "rps: 100\nworkers: 2\n")
}

// writeAcceptedFile leaves a saved plan in which a file may replace all its stored keys.
func writeAcceptedFile(d *desk) {
	d.start()
	d.write("prod.target.yaml", "fencekvTarget: 2\nprefix: prod/\nsource: prod.yaml\nrollout: false\n")
	d.write("prod.yaml", "features: {a: 1, b: 2}\n")
	d.fencekv("apply", "prod.target.yaml", "--rollout=false")
	d.write("prod.yaml", "flags: {a: 1, b: 2}\n")
	d.fencekv("diff", "prod.target.yaml", "--accept-file", "prod.yaml", "--out", "prod.plan")
}

func useAcceptedFile(d *desk) {
	d.start()
	d.refused("--accept-file", d.binary, "apply", "prod.target.yaml", "--yes")
	d.fencekv("apply", "prod.plan")
	d.same("the tree", d.fencekv("export", "prod/", "--typed"), "flags:\n  a: 1\n  b: 2\n")
}

// writeUntested leaves a rollout that has stopped because all its consumers were sick before it.
func writeUntested(d *desk) {
	d.start()
	d.write("prod.target.yaml", "fencekvTarget: 2\nprefix: prod/\nsource: prod.yaml\nstages: [1]\nbake: 1s\n")
	d.write("prod.yaml", "release: 1")
	d.fencekv("apply", "prod.target.yaml", "--rollout=false")
	d.write("release.tmpl", `{{key "release"}}`)
	for _, name := range []string{"a", "b"} {
		defer d.background(name, "render", "--watch", "--name", name, "--prefix", "prod/",
			"--health", "false", "--healthy-within", "2s", "release.tmpl:"+name).Kill()
	}
	harness.Await(d.t, "two sick consumers", func() bool { return d.rolloutStatus().Counts.Refused == 2 })
	d.write("prod.yaml", "release: 2")
	d.refused("can't be tested", d.binary, "apply", "prod.target.yaml")
	d.same("the release that is held back", d.fencekv(printRelease...), "1\n")
}

func useUntested(d *desk) {
	d.start()
	d.run("rm", "held.cache")
	d.same("the release that is held back", d.fencekv(printRelease...), "1\n")
	d.write("prod.yaml", "release: 1")
	d.fencekv("apply", "prod.target.yaml", "--take-over")
	d.same("the release after the revert", d.fencekv("get", "prod/release"), "1\n")
}

// useOutage asks why the rollout has stopped. Its consumers are gone, so only its record can tell.
func useOutage(d *desk) {
	d.start()
	untested := d.rolloutStatus().Untested
	if untested == nil {
		d.t.Fatal("the rollout is no longer untested")
	}
	d.same("the reason", untested.Case, wire.UntestedOutage)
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
	pipeline := d.background("apply", "apply", "prod.target.yaml", "--unattended=false")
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
