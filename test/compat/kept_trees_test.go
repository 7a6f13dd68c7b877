//go:build unix

package compat

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

var treeFiles = []string{"values.yaml", "text.yaml", "typed.json", "app.env"}

// writeTrees leaves a tree with a history, a schema and a quota, and the files from which a pipeline applies it.
func writeTrees(d *desk) {
	d.start()
	d.write("values.yaml", "name: web\nreplicas: 3\ndebug: false\n")
	d.write("more.yaml", "replicas: 4\n")
	d.fencekv("apply", "values.yaml", "app/")
	d.fencekv("apply", "more.yaml", "app/")
	d.fencekv("rollback", "app/", "--yes")
	d.fencekv("export", "app/", "text.yaml")
	d.fencekv("export", "app/", "typed.json", "--typed")
	d.fencekv("export", "app/", "app.env")
	d.fencekv("put", "_schema/app/@tree", `{"required": ["name"]}`)
	d.fencekv("policy", "set", "app/", "--max-keys", "3")
}

func useTrees(d *desk) {
	d.start()
	d.finalizeFor("apply", "more.yaml", "app/")
	const tree = "debug: false\nname: web\nreplicas: 3\n"
	continuePipeline := func() {
		before := d.node.Entry(d.t, "app/replicas").Revision
		for _, file := range treeFiles {
			d.fencekv("apply", file, "app/", "--prune", "--yes")
		}
		d.same("the revision after applying the same values", fmt.Sprint(d.node.Entry(d.t, "app/replicas").Revision), fmt.Sprint(before))
		d.refused("name", d.binary, "delete", "app/name")
		d.refused("quota", d.binary, "put", "app/fourth", "1")
		d.fencekv("apply", "more.yaml", "app/", "--replace-hotfix", "replicas") // the rollback is one
		d.same("the changed tree", d.fencekv("export", "app/", "--typed"), strings.Replace(tree, "3", "4", 1))
		d.fencekv("rollback", "app/", "--yes")
		d.same("the tree after a rollback", d.fencekv("export", "app/", "--typed"), tree)
	}
	continuePipeline()
	raiseLevel(d.t, d.node)
	continuePipeline()
}

// writeImport leaves an import, and a key whose bad value was rolled back. Only their history says what they were.
func writeImport(d *desk) {
	d.start()
	d.write("prod.yaml", "rps: 100\nworkers: 8\n")
	d.fencekv("import", "prod.yaml", "prod/")
	d.fencekv("put", "flags/sale", "good")
	d.fencekv("put", "flags/sale", "bad")
	d.fencekv("rollback", "flags/sale")
}

func useImport(d *desk) {
	d.start()
	d.write("prod.yaml", "rps: 200\nworkers: 8\n")
	d.fencekv("apply", "prod.yaml", "prod/") // the import is no hotfix
	d.same("the applied value", d.fencekv("get", "prod/rps"), "200\n")
	d.refused("rollback", d.binary, "rollback", "flags/sale")
	d.same("the value after a second rollback", d.fencekv("get", "flags/sale"), "good\n")
}

// writeTTLKeys leaves keys that expire. At level 2 each of them has a lock, and later none has.
func writeTTLKeys(d *desk) {
	d.start()
	for _, key := range []string{"renewed", "leader", "short"} {
		d.write(key+".json", d.fencekv("put", key, "up", "--ttl", "1h", "-o", "json"))
	}
	d.fencekv("acquire", "work/", "--slots", "2", "--ttl", "1h", "--lease-key", "owner", "--holder", "kim")
}

func useTTLKeys(d *desk) {
	d.start()
	lease := decode[wire.Granted](d.t, []byte(d.read("renewed.json")))
	stayAnnounced := func(value string) {
		d.fencekv("renew", "renewed", lease.LeaseID)
		d.fencekv("put", "renewed", value, "--fence-token", fmt.Sprint(lease.Token))
		d.same("the renewed key", string(d.node.Get(d.t, "renewed").Body), value)
		d.refused("leader", d.binary, "put", "leader", "other", "--ttl", "1h", "--if-absent")
		d.same("the key of the slot", string(d.node.Get(d.t, "work/0/owner").Body), "kim")
		d.same("the free slot", d.fencekv("lock", "work/", "--slots", "2", "--", "printenv", "FENCEKV_SLOT"), "1\n")
	}
	stayAnnounced("upgraded")
	raiseLevel(d.t, d.node)
	stayAnnounced("finalized")
	d.fencekv("put", "short", "up", "--ttl", "1s")
	harness.Await(d.t, "the key to expire", func() bool { return d.node.Get(d.t, "short").Status == http.StatusNotFound })
}

// writeApplyRuns leaves the record of apply --run.
func writeApplyRuns(d *desk) {
	d.start()
	d.write("prod.yaml", "release: 1")
	d.fencekv("apply", "prod.yaml", "prod/", "--run", "42")
}

func useApplyRuns(d *desk) {
	d.start()
	d.write("prod.yaml", "release: 2")
	d.refused("42", d.binary, "apply", "prod.yaml", "prod/", "--run", "41")
	d.fencekv("apply", "prod.yaml", "prod/", "--run", "43")
	d.same("the release", d.fencekv("get", "prod/release"), "2\n")
}

// writeUnattended leaves a rollout whose job has died in the first stage, and which the leader may continue.
func writeUnattended(d *desk) {
	abandonToLeader(d, "the first stage", func() bool { return d.read("a") != d.read("b") })
}

// writeBake is like writeUnattended, but the leader has stored when the stage's bake began.
func writeBake(d *desk) {
	abandonToLeader(d, "the bake", func() bool {
		return strings.Contains(string(d.node.Get(d.t, rollouts.RecordKey("prod/")).Body), `"bake":`)
	})
}

func abandonToLeader(d *desk, moment string, hasCome func() bool) {
	d.start()
	d.fencekv("put", "prod/release", "1")
	d.write("release.tmpl", `{{key "release"}}`)
	d.write("prod.yaml", "release: 2")
	defer d.renderRelease("a", 1).Kill()
	defer d.renderRelease("b", 2).Kill()
	pipeline := d.background("apply", "apply", "prod.yaml", "prod/", "--rollout", "--unattended", "--stages", "1", "--bake", "1h")
	defer pipeline.Kill()
	harness.Await(d.t, moment, hasCome)
}

func useUnattended(d *desk) {
	d.start()
	d.same("the release that is held back", d.fencekv(printRelease...), "1\n")
	d.node.Send(d.t, "POST", wire.RouteRevoke+"prod/", nil, nil) // the job's lease may have expired
	harness.Await(d.t, "the leader to continue the rollout, or to leave it for its age", func() bool {
		r := d.rolloutStatus().Rollout
		recorded, err := time.Parse(time.RFC3339, r.At)
		check(d.t, err)
		if time.Since(recorded) >= rollouts.MaxRecordAge {
			return r.ContinuedBy == "" && r.Obstacle == "the rollout has made no step for a day"
		}
		return r.ContinuedBy != ""
	})
}

// TestUnattendedOfLastRelease has a new record, because the leader continues a frozen one only on its first day.
// If this fails, the rollout of a job that dies during an upgrade stays stuck.
func TestUnattendedOfLastRelease(t *testing.T) {
	d := newDesk(t, Last().Binary(t))
	d.release = Last()
	writeBake(d)
	d.node.Stop()
	d.binary = thisBuild()
	useUnattended(d)
}
