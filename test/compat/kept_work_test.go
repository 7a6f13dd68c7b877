//go:build unix

package compat

import (
	"fmt"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// writeJobs leaves the records of a run that is done, of one that has failed, and of a period.
func writeJobs(d *desk) {
	d.start()
	d.fencekv("lock", "web/", "--run", "42", "--max-runtime", "1h", "--", "true")
	d.fencekv("lock", "migration", "--run", "6", "--", "true")
	d.refused("full", d.binary, "lock", "migration", "--run", "7", "--", "sh", "-c", "echo full >&2; exit 3")
	d.fencekv("lock", "cron/", "--once-per", "1s", "--overdue-after", "36500d", "--", "true")
	d.write("jobs.json", d.fencekv("locks", "ls", "--jobs", "-o", "json"))
}

func useJobs(d *desk) {
	d.start()
	d.sameFields(d.fencekv("locks", "ls", "--jobs", "-o", "json"), "jobs.json")
	job := func(lock, number string) []string {
		return []string{"lock", lock, "--run", number, "--", "printenv", "FENCEKV_RUN"}
	}
	d.refused("older than run 42", d.binary, job("web/", "41")...)
	d.same("the output of a run that is done", d.fencekv(job("web/", "42")...), "")
	d.same("the output of the next run", d.fencekv(job("web/", "43")...), "43\n")
	d.same("the output of a run that had failed", d.fencekv(job("migration", "7")...), "7\n")
	d.refused("--force-run", d.binary, job("cron/", "1")...)
}

// billMonth returns a command that runs a monthly job for a day, in a time zone that is ahead of UTC.
func (d *desk) billMonth(day string) []string {
	return []string{"TZ=Europe/Berlin", d.binary, "lock", "bill/", "--once-per", "1mo", "--at", day, "--", "printenv", "FENCEKV_RUN"}
}

func writeMonthlyJob(d *desk) {
	d.start()
	d.run("env", d.billMonth("2025-07-01")...)
}

func useMonthlyJob(d *desk) {
	d.start()
	d.same("the output in a month that is done", d.run("env", d.billMonth("2025-07-31")...), "")
	d.same("the output in the next month", d.run("env", d.billMonth("2025-08-01")...), "2025-08-01T00:00:00+02:00\n")
}

var printRelease = []string{"exec", "--prefix", "prod/", "--cache", "held.cache", "--", "printenv", "RELEASE"}

func writeStages(d *desk) { abandonStages(d, "1") }

func writeStagesByService(d *desk) { abandonStages(d, wire.StageEach) }

// abandonStages leaves a rollout whose pipeline has died in the first stage, and the cache of a consumer
// that it holds back.
func abandonStages(d *desk, size string) {
	d.start()
	d.fencekv("put", "prod/release", "1")
	d.write("release.tmpl", `{{key "release"}}`)
	d.write("prod.yaml", "release: 2")
	for _, name := range []string{"a", "b"} {
		defer d.background(name, "render", "--watch", "--name", name, "--prefix", "prod/", "release.tmpl:"+name).Kill()
	}
	harness.Await(d.t, "two consumers", func() bool {
		return decode[wire.RolloutStatus](d.t, d.node.Send(d.t, "GET", wire.RouteRollouts+"/prod/", nil, nil).Body).Counts.Healthy == 2
	})
	pipeline := d.background("apply", "apply", "prod.yaml", "prod/", "--unattended=false", "--stages", size, "--bake", "1h")
	defer pipeline.Kill()
	harness.Await(d.t, "the first stage", func() bool { return d.read("a") != d.read("b") })
	d.same("the release that is held back", d.fencekv(printRelease...), "1\n")
}

func useStages(d *desk) {
	d.adoptCaches("held.cache")
	d.same("the release in the cache", d.fencekv(append([]string{"--timeout", "100ms"}, printRelease...)...), "1\n")
	d.start()
	d.run("rm", "held.cache")
	d.same("the release that is held back", d.fencekv(printRelease...), "1\n")
	d.node.Send(d.t, "POST", wire.RouteRevoke+"prod/", nil, nil) // the pipeline's lease may have expired
	d.fencekv("rollout", "accept", "prod/", "--revision", fmt.Sprint(d.node.Entry(d.t, "prod/release").Revision))
	d.same("the accepted release", d.fencekv(printRelease...), "2\n")
}

// writeTrials leaves a rollout with --repeat-trial whose canary has got a successor. That one has ended too, after
// the pipeline has died.
func writeTrials(d *desk) {
	d.start()
	d.fencekv("put", "prod/release", "1")
	d.write("release.tmpl", `{{key "release"}}`)
	d.write("prod.yaml", "release: 2")
	canary := d.renderRelease("a", 1)
	d.renderRelease("b", 2)
	killCanary := func() {
		canary.Kill()
		harness.Await(d.t, "the end of the canary", func() bool { return !d.isOnTrial() })
		d.write("a", "")
	}
	pipeline := d.background("apply", "apply", "prod.yaml", "prod/", "--unattended=false", "--stages", "1", "--bake", "1h")
	defer pipeline.Kill()
	harness.Await(d.t, "the first trial", d.isOnTrial)
	killCanary()
	check(d.t, canary.Start())
	harness.Await(d.t, "the second trial", d.isOnTrial)
	pipeline.Kill()
	killCanary()
	d.checkSecondEnd()
	d.same("the release that is held back", d.fencekv(printRelease...), "1\n")
}

func useTrials(d *desk) {
	d.start()
	d.checkSecondEnd()
	d.run("rm", "held.cache")
	d.same("the release that is held back", d.fencekv(printRelease...), "1\n")
}

func (d *desk) checkSecondEnd() {
	if failure := d.rolloutStatus().Stages.Failure; !strings.Contains(failure, "whose place it took") {
		d.t.Fatalf("the failure of the rollout is %q, want the end of a successor", failure)
	}
}

func (d *desk) rolloutStatus() wire.RolloutStatus {
	return harness.Decode[wire.RolloutStatus](d.t, d.node.Send(d.t, "GET", wire.RouteRollouts+"/prod/?stages=true", nil, nil))
}

// background starts a command that keeps running.
func (d *desk) background(name string, args ...string) *local.Process {
	return d.backgroundProgram(name, d.binary, args...)
}

// backgroundProgram is like background, for any program.
func (d *desk) backgroundProgram(name, program string, args ...string) *local.Process {
	p := &local.Process{Name: name, Binary: "env", Log: d.t.TempDir() + "/log"}
	p.Args = slices.Concat([]string{"-C", d.dir}, d.env, []string{program}, args)
	check(d.t, p.Start())
	return p
}

// writePromotion saves a plan whose values come from another prefix and from an override.
func writePromotion(d *desk) {
	d.start()
	d.write("staging.yaml", "db: {host: staging}\ntag: \"1.10\"\nworkers: 2\n")
	d.write("prod.yaml", "db: {host: prod}\nunused: 1\n")
	d.write("override.yaml", "workers: 8\n")
	d.fencekv("apply", "staging.yaml", "staging/")
	d.fencekv("apply", "prod.yaml", "prod/")
	d.fencekv("diff", "--from-prefix", "staging/", "prod/", "--override", "override.yaml", "--exclude", "db/", "--prune", "--out", "prod.plan")
}

func usePromotion(d *desk) {
	d.start()
	d.fencekv("apply", "prod.plan")
	d.same("the promoted tree", d.fencekv("export", "prod/", "--typed"), "db:\n  host: prod\ntag: \"1.10\"\nworkers: 8\n")
}

// putBriefly writes with a brief request ID, as the manual shows for plain HTTP.
func putBriefly(d *desk) string {
	header := harness.Header{"Idempotency-Key": "fe9ceb41ef" + strings.Repeat("7", 22), "Request-Base": d.read("base")}
	return string(d.node.Put(d.t, "counter", "once", header).Body)
}

func writeBriefRequest(d *desk) {
	d.start()
	d.fencekv("put", "counter", "before")
	d.write("base", fmt.Sprint(d.node.Entry(d.t, "counter").Revision))
	putBriefly(d)
	d.fencekv("put", "counter", "after")
	d.write("resend.json", putBriefly(d))
}

// useBriefRequest resends a write whose response was lost just before the upgrade.
func useBriefRequest(d *desk) {
	d.start()
	verdict := func(response string) string {
		w := decode[wire.Written](d.t, []byte(response))
		return fmt.Sprintf("revision %d, version %d, replayed: %t", w.Revision, w.Version, w.Replayed)
	}
	want := verdict(d.read("resend.json"))
	d.same("the resend", verdict(putBriefly(d)), want)
	raiseLevel(d.t, d.node)
	d.same("the resend at the newest level", verdict(putBriefly(d)), want)
	d.same("the value after the resends", string(d.node.Get(d.t, "counter").Body), "after")
}
