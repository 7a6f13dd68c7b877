//go:build unix

package compat

import (
	"fmt"
	"os"
	"regexp"
	"strings"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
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
	d.finalizeFor("apply", "web.plan")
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
	d.adoptCaches("exec.cache", "render.cache")
	offline := func(args ...string) string { return d.fencekv(append([]string{"--timeout", "100ms"}, args...)...) }
	d.same("what exec prints", offline(execFromCache...), d.read("exec.out"))
	d.same("what the due --exec prints", offline(append(renderFromCache, "--exec", "echo reloaded")...), "reloaded\n")
	check(d.t, os.Remove(d.path("app.conf")))
	offline(renderFromCache...)
	d.same("the rendered file", d.read("app.conf"), d.read("render.out"))
}

// adoptCaches puts noCluster in the place of the node that the release has used, whose port may be anybody's today.
func (d *desk) adoptCaches(files ...string) {
	endpoint := regexp.MustCompile(`http://127\.0\.0\.1:\d+`)
	for _, file := range files {
		d.write(file, endpoint.ReplaceAllString(d.read(file), noCluster))
	}
}

func printFromStrictCache(file string) []string {
	return []string{"exec", "--prefix", "app/", "--cache", file, "--strict-cache", "--", "printenv", "COLOR"}
}

// writeCacheOrigins leaves two caches that name their endpoints. Only one has the endpoint of its later user.
func writeCacheOrigins(d *desk) {
	d.start()
	d.fencekv("put", "app/color", "red")
	d.fencekv(printFromStrictCache("foreign.cache")...)
	d.write("endpoint", d.node.Endpoint())
	d.env = append(d.env, "FENCEKV_ADDR="+d.node.Endpoint()+","+noCluster)
	d.fencekv(printFromStrictCache("own.cache")...)
}

// useCacheOrigins has no cluster.
func useCacheOrigins(d *desk) {
	offline := func(file string) []string {
		return append([]string{"--timeout", "100ms"}, printFromStrictCache(file)...)
	}
	d.same("the color in the cache", d.fencekv(offline("own.cache")...), "red\n")
	d.refused(d.read("endpoint"), d.binary, offline("foreign.cache")...)
}

// writeDevDirectory keeps the data of the node that dev has started for a command.
func writeDevDirectory(d *desk) {
	d.write("web.yaml", "color: red\ntag: \"1.10\"\n")
	d.fencekv("dev", "--data", "kept", "--load", "web.yaml=cfg/", "--", d.binary, "put", "cfg/workers", "4")
}

func useDevDirectory(d *desk) {
	tree := d.fencekv("dev", "--data", "kept", "--", d.binary, "export", "cfg/", "--typed")
	d.same("the kept tree", tree, "color: red\ntag: \"1.10\"\nworkers: 4\n")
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
	d.finalizeFor("apply", "export.yaml", "yaml/")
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

// writeUploads leaves a file that nothing names any more. It drops the record of the uploads, which
// most publishers may not write.
func writeUploads(d *desk) {
	d.start("--history", "0")
	check(d.t, os.Mkdir(d.path("bucket"), 0o700))
	for _, text := range []string{"first", "second"} {
		d.write("report", text)
		d.fencekv("publish", "report", "reports/daily", "--bucket", "file://"+d.path("bucket"))
	}
	for _, k := range harness.Decode[wire.List](d.t, d.node.Send(d.t, "GET", wire.RouteKV+"?prefix=_uploads/", nil, nil)).Keys {
		d.fencekv("delete", k.Key)
	}
}

// useUploads needs gc to see from the name of an upload which cluster has made it.
func useUploads(d *desk) {
	d.start()
	d.env = append(d.env, "FENCEKV_BUCKET=file://"+d.path("bucket"))
	collect := func(n *harness.Node) string {
		d.fencekv("gc", "reports/daily", "--grace", "0s", "--addr", n.Endpoint())
		return d.run("sh", "-c", "echo $(grep -rh . bucket | sort)")
	}
	d.same("the bucket after another cluster's gc", collect(harness.Start(d.t, 1).Nodes[0]), "first second\n")
	d.same("the bucket after gc", collect(d.node), "second\n")
}

var (
	typedFormats = []string{"yaml", "json", "toml"}
	renderTyped  = []string{"render", "--prefix", "app/", "--cache", "typed.cache", "typed.tmpl:typed.conf"}
)

// writeTyped writes the files that know the kinds of values, and which keys expire.
func writeTyped(d *desk) {
	d.start()
	d.write("app.yaml", "port: 5432\nzip: \"10115\"\ndebug: true\nanswer: \"true\"\nhosts: [a, b]\ntypes: {text/html: 1.5}\n")
	d.fencekv("apply", "app.yaml", "app/")
	d.write("document.json", d.document("app/"))
	d.fencekv("diff", "app.yaml", "planned/", "--out", "typed.plan")
	for _, format := range typedFormats {
		d.fencekv("export", "app/", "typed."+format, "--typed")
	}
	d.fencekv("put", "app/servers/a", "192.0.2.1", "--ttl", "1h")
	d.write("typed.tmpl", `{{document | toJSON}} {{keyJSON "port"}} {{keyJSON "zip"}} {{key "servers/a"}}`)
	d.fencekv(renderTyped...)
	check(d.t, os.Rename(d.path("typed.conf"), d.path("render.out")))
}

func useTyped(d *desk) {
	d.adoptCaches("typed.cache")
	d.fencekv(append(renderTyped, "--timeout", "100ms")...)
	d.same("the file from the cache", d.read("typed.conf"), d.read("render.out"))
	d.start()
	d.fencekv("apply", "typed.plan")
	d.same("the planned document", d.document("planned/"), d.read("document.json"))
	for _, format := range typedFormats {
		d.fencekv("apply", "typed."+format, format+"/")
		d.same("the document from "+format, d.document(format+"/"), d.read("document.json"))
	}
}

func (d *desk) document(prefix string) string {
	return string(d.node.Send(d.t, "GET", wire.RouteDocument+prefix, nil, nil).Body)
}
