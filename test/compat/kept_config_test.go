//go:build linux

package compat

import (
	"fmt"
	"os"
	"strings"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/harness"
)

// plannedValues are the keys after the plans, with each kind of character that JSON escapes.
var plannedValues = map[string]string{
	"web/page":     "<a href=\"/?a&b\">\\ \b\f\t\x01\x7f süß \u2028\u2029 😀</a> and enough plain text to be saved as text",
	"web/binary":   "\x00\xff\xfb",
	"web/empty":    "",
	"web/password": "new secret",
	"parts/limit":  "5",
	"parts/null":   "null",
	"done/limit":   "5",
}

func writePlans(d *desk) {
	d.start()
	d.fencekv("put", "_schema/web/password", `{"writeOnly":true}`)
	for _, key := range []string{"web/page", "web/password", "web/unused"} {
		d.fencekv("put", key, "old")
	}
	for key, value := range plannedValues {
		if strings.HasPrefix(key, "web/") {
			d.write(key, value)
		}
	}
	d.write("consul.json", `[{"key":"old/limit","flags":0,"value":"NQ=="},{"key":"outside/gives-a-note","flags":0,"value":"NQ=="}]`)
	d.write("limits.yaml", "limit: 5\n\"null\":\n")
	d.fencekv("diff", "web", "web/", "--prune", "--out", "web.plan")
	d.fencekv("diff", "limits.yaml", "parts/", "--in-parts", "--out", "parts.plan")
	d.fencekv("diff", "consul.json", "done/", "--format", "consul", "--from", "old/", "--out", "done.plan")
	d.fencekv("apply", "done.plan")
}

func usePlans(d *desk) {
	d.start()
	applyPlans(d)
}

func applyPlans(d *desk) {
	d.write("edited.plan", strings.Replace(d.read("web.plan"), "new secret", "other secret", 1))
	d.refused("damaged", d.binary, "apply", "edited.plan")
	for _, plan := range []string{"web.plan", "parts.plan", "done.plan"} {
		d.fencekv("diff", plan)
		d.fencekv("apply", plan)
	}
	for key, want := range plannedValues {
		d.same(key, string(d.node.Get(d.t, key).Body), want)
	}
	d.same("web/unused", string(d.node.Get(d.t, "web/unused").Problem().Code), string(wire.CodeKeyNotFound))
	d.same("the version of a key whose plan was applied before", fmt.Sprint(d.node.Entry(d.t, "done/limit").Version), "1")
}

// putConfiguration stores keys of several types under app/.
func putConfiguration(d *desk) {
	d.write("app.yaml", "db: {host: db1, port: 5432}\ndebug: true\ngreeting: \"süß \\\"one\\\"\\ntwo\"\nzip: \"01234\"\n")
	d.fencekv("apply", "app.yaml", "app/")
}

var (
	execFromCache   = []string{"exec", "--prefix", "app/", "--exclude", "logo", "--cache", "exec.cache", "--", "printenv", "DB_HOST", "DB_PORT", "GREETING"}
	renderFromCache = []string{"render", "--prefix", "app/", "--cache", "render.cache", "app.tmpl:app.conf"}
)

// writeCaches also leaves the note that --exec is still due.
func writeCaches(d *desk) {
	d.start()
	harness.Decode[wire.Written](d.t, d.node.Put(d.t, "app/logo", "\xff\x00", nil))
	putConfiguration(d)
	d.write("app.tmpl", `{{key "db/host"}}:{{key "db/port"}} {{key "greeting"}} {{key "logo"}}`)
	d.write("exec.out", d.fencekv(execFromCache...))
	d.refused("--exec", d.binary, append(renderFromCache, "--exec", "false")...)
	d.write("render.out", d.read("app.conf"))
	d.fencekv("render", "--prefix", "app/", "--cache", "render.cache", "app.tmpl:other.conf")
}

// useCaches has no cluster.
func useCaches(d *desk) {
	offline := func(args ...string) string { return d.fencekv(append([]string{"--timeout", "100ms"}, args...)...) }
	d.same("what exec prints", offline(execFromCache...), d.read("exec.out"))
	d.same("what the due --exec prints", offline(append(renderFromCache, "--exec", "echo reloaded")...), "reloaded\n")
	check(d.t, os.Remove(d.path("app.conf")))
	offline(renderFromCache...)
	d.same("the rendered file", d.read("app.conf"), d.read("render.out"))
}

var exportFormats = []string{"yaml", "json", "env"}

func writeExports(d *desk) {
	d.start()
	putConfiguration(d)
	for _, format := range exportFormats {
		d.fencekv("export", "app/", "export."+format)
	}
}

func useExports(d *desk) {
	d.start()
	for _, format := range exportFormats {
		d.fencekv("apply", "export."+format, format+"/")
		for _, key := range []string{"db/host", "db/port", "debug", "greeting", "zip"} {
			d.same(key+" from "+format, string(d.node.Get(d.t, format+"/"+key).Body), string(d.node.Get(d.t, "app/"+key).Body))
		}
	}
}

func writePublished(d *desk) {
	d.start()
	check(d.t, os.Mkdir(d.path("bucket"), 0o700))
	for _, text := range []string{"first", "second"} {
		d.write("report", text)
		d.fencekv("publish", "report", "reports/daily", "--bucket", "file://"+d.path("bucket"))
	}
}

func usePublished(d *desk) {
	d.start()
	d.env = append(d.env, "FENCEKV_BUCKET=file://"+d.path("bucket"))
	d.same("the published file", d.fencekv("fetch", "reports/daily", "-"), "second")
	d.write("report", "third")
	d.fencekv("publish", "report", "reports/daily")
	d.same("the next one", d.fencekv("fetch", "reports/daily", "-"), "third")
}
