//go:build unix

package compat

import (
	"context"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/compat/frozen"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// keptKind is a kind of file that users keep beside the store. A release writes it, and later builds use it.
type keptKind struct {
	name       string
	since      string // the first release in Releases that has it
	write, use func(*desk)
}

var keptKinds = []keptKind{
	{"plans", "0.3.0", writePlans, usePlans},
	{"caches", "0.2.0", writeCaches, useCaches},
	{"exports", "0.2.0", writeExports, useExports},
	{"published", "0.3.0", writePublished, usePublished},
	{"contexts", "0.2.0", writeContexts, useContexts},
	{"settings", "0.2.0", writeSettings, useSettings},
	{"tls", "0.2.0", writeTLS, useTLS},
	{"fencesql", "0.2.0", writeFenceSQL, useFenceSQL},
	{"pgguard", "0.3.0", writeGuard, useGuard},
	{"pgrules", "0.4.0", writeRules, useRules},
	{"mysqlguard", "0.4.0", writeMySQLGuard, useMySQLGuard},
	{"typed", "0.4.0", writeTyped, useTyped},
	{"uploads", "0.4.0", writeUploads, useUploads},
	{"logins", "0.4.0", writeLogins, useLogins},
	{"java", "0.4.0", writeJavaRequest, useJavaRequest},
	{"encrypted", "0.5.0", writeEncrypted, useEncrypted},
	{"agebackups", "0.5.0", writeEncryptedBackups, useEncryptedBackups},
	{"jobs", "0.5.0", writeJobs, useJobs},
	{"stages", "0.5.0", writeStages, useStages},
	{"promotion", "0.5.0", writePromotion, usePromotion},
	{"brief", "0.5.0", writeBriefRequest, useBriefRequest},
	{"pgpooled", "0.5.0", writePerTransaction, usePerTransaction},
	{"layers", "0.6.0", writeLayerCaches, useLayerCaches},
	{"each", "0.6.0", writeStagesByService, useStages},
	{"months", "0.6.0", writeMonthlyJob, useMonthlyJob},
	{"people", "0.6.0", writePeople, usePeople},
	{"trials", "0.7.0", writeTrials, useTrials},
	{"origins", "0.7.0", writeCacheOrigins, useCacheOrigins},
	{"dev", "0.7.0", writeDevDirectory, useDevDirectory},
	{"targets", "0.8.0", writeTargets, useTargets},
	{"stops", "0.8.0", writeStops, useStops},
	{"hotfixes", "0.9.0", writeHotfixes, useHotfixes},
	{"untested", "0.9.0", writeUntested, useUntested},
	{"accepted", "0.10.0", writeAcceptedFile, useAcceptedFile},
	{"outage", "0.10.0", writeUntested, useOutage},
	{"trees", "0.3.0", writeTrees, useTrees},
	{"ttl", "0.3.0", writeTTLKeys, useTTLKeys},
	{"runs", "0.11.0", writeApplyRuns, useApplyRuns},
	{"unattended", "0.11.0", writeUnattended, useUnattended},
	{"bakes", "0.13.0", writeBake, useUnattended},
	{"canaries", "0.13.0", writeCanaries, useCanaries},
	{"commits", "0.13.0", writeCommits, useCommits},
	{"imports", "0.13.0", writeImport, useImport},
}

func (k keptKind) archive(r Release) string { return r.file("kept-" + k.name + ".tar.zst") }

// guardKinds install a release's protect.sql in a real database, which takes long.
var guardKinds = []string{"pgguard", "pgrules", "mysqlguard", "pgpooled"}

// toUse returns the releases whose files this run uses. With -short, only the newest of those that
// have the same SQL for a guard.
func (k keptKind) toUse(t *testing.T) []Release {
	releases := releasesSince(k.since)
	if !testing.Short() || !slices.Contains(guardKinds, k.name) {
		return releases
	}
	newest := map[string]Release{}
	for _, r := range releases {
		d := newDesk(t, thisBuild())
		frozen.Unpack(t, k.archive(r), d.dir)
		newest[d.read("protect.sql")] = r
	}
	distinct := slices.Collect(maps.Values(newest))
	return slices.DeleteFunc(releases, func(r Release) bool { return !slices.Contains(distinct, r) })
}

// TestKeptFiles uses the files that each release has written for its users. If this fails, an upgrade
// makes a reviewed plan useless, keeps a service from starting during an outage, or stops a database.
func TestKeptFiles(t *testing.T) {
	for _, k := range keptKinds {
		for _, r := range k.toUse(t) {
			t.Run(r.Version+"/"+k.name, func(t *testing.T) {
				t.Parallel()
				d := newDesk(t, thisBuild())
				d.release = r
				frozen.Unpack(t, k.archive(r), d.dir)
				k.use(d)
			})
		}
	}
}

// TestPlansForLastRelease gives this build's plans to the last release. If this fails, a pipeline breaks
// while the job that saves a plan is upgraded and the one that applies it is not.
func TestPlansForLastRelease(t *testing.T) {
	old := Last().Binary(t)
	d := newDesk(t, thisBuild())
	writePlans(d)
	d.binary = old
	applyPlans(d)
}

// freezeKeptFiles lets each release write the archives that it lacks, and returns their number.
func freezeKeptFiles(t *testing.T) (written int) {
	for _, k := range keptKinds {
		for _, r := range releasesSince(k.since) {
			if exists(k.archive(r)) {
				continue
			}
			written++
			t.Run(r.Version+"/"+k.name, func(t *testing.T) {
				d := newDesk(t, r.Binary(t))
				d.release = r
				k.write(d)
				if d.node != nil {
					d.node.Stop()
				}
				d.write(originFile, d.dir)
				check(t, os.MkdirAll(r.file(""), 0o755))
				frozen.Pack(t, k.archive(r), d.dir)
			})
		}
	}
	return written
}

const (
	originFile = "origin"             // has the path of the directory in which the release wrote the files
	noCluster  = "http://127.0.0.1:0" // nothing can listen there
)

// desk is a directory in which a user works with one build.
type desk struct {
	t       *testing.T
	dir     string
	binary  string
	release Release       // whose files these are
	node    *harness.Node // nil until start
	env     []string      // for commands
}

func newDesk(t *testing.T, binary string) *desk {
	return &desk{t: t, dir: t.TempDir(), binary: binary, env: []string{"FENCEKV_ADDR=" + noCluster}}
}

// start starts a node for the following commands. Its data is among the files.
func (d *desk) start(flags ...string) {
	d.t.Helper()
	flags = append(flags, "--data", d.path("data"))
	if d.binary == thisBuild() {
		d.node = harness.Start(d.t, 1, flags...).Nodes[0]
	} else {
		d.node = startWith(d.t, d.binary, harness.Start, 1, flags...).Nodes[0]
	}
	d.env = append(d.env, "FENCEKV_ADDR="+d.node.Endpoint())
}

// finalizeFor raises the level of a release that is too old for a command. That must fail before, and name the cure.
func (d *desk) finalizeFor(args ...string) {
	d.t.Helper()
	if d.release.Level < fsm.Level3 {
		d.refused("upgrade finalize", d.binary, args...)
		raiseLevel(d.t, d.node)
	}
}

func (d *desk) restart() {
	d.node.Stop()
	d.node.Start()
	d.node.AwaitReady()
}

// takeSnapshot restarts the node, and waits until a snapshot has all that was committed.
func (d *desk) takeSnapshot() {
	committed := d.node.Status(d.t).CommitIndex
	d.node.SetFlag("--snapshot-entries", "1")
	defer d.node.SetFlag("--snapshot-entries", "")
	d.restart()
	harness.Await(d.t, "a snapshot", func() bool { return newestSnapshot(d.path("data")) >= committed })
}

// try runs a program in the directory, and returns its standard output and standard error.
func (d *desk) try(program string, args ...string) (stdout, stderr string, err error) {
	ctx, cancel := context.WithTimeout(d.t.Context(), harness.Patience)
	defer cancel()
	var said strings.Builder
	command := exec.CommandContext(ctx, program, args...)
	command.Dir, command.Env, command.Stderr = d.dir, append(os.Environ(), d.env...), &said
	output, err := command.Output()
	return string(output), said.String(), err
}

// fencekv runs a command that must succeed, and returns its standard output.
func (d *desk) fencekv(args ...string) string {
	d.t.Helper()
	return d.run(d.binary, args...)
}

// run is like fencekv, for any program.
func (d *desk) run(program string, args ...string) string {
	d.t.Helper()
	stdout, stderr, err := d.try(program, args...)
	if err != nil {
		d.t.Fatalf("%s %q: %v\n%s%s", program, args, err, stdout, stderr)
	}
	return stdout
}

// refused runs a program that must fail, and say a text.
func (d *desk) refused(text, program string, args ...string) {
	d.t.Helper()
	if _, stderr, err := d.try(program, args...); err == nil || !strings.Contains(stderr, text) {
		d.t.Fatalf("%q: want a failure with %q, got %v\n%s", args, text, err, stderr)
	}
}

func (d *desk) same(what, got, want string) {
	d.t.Helper()
	if got != want {
		d.t.Errorf("%s is %q, want %q", what, got, want)
	}
}

// sameFields compares JSON with that in a file of the release. It may have more fields.
func (d *desk) sameFields(text, file string) {
	d.t.Helper()
	for _, difference := range frozen.Differences(file, decode[any](d.t, []byte(d.read(file))), decode[any](d.t, []byte(text))) {
		d.t.Error(difference)
	}
}

// relocate makes the absolute paths in files point to this directory.
func (d *desk) relocate(names ...string) {
	for _, name := range names {
		d.write(name, strings.ReplaceAll(d.read(name), d.read(originFile), d.dir))
	}
}

func (d *desk) path(name string) string { return filepath.Join(d.dir, name) }

func (d *desk) read(name string) string {
	d.t.Helper()
	text, err := os.ReadFile(d.path(name))
	check(d.t, err)
	return string(text)
}

func (d *desk) write(name, text string) {
	d.t.Helper()
	check(d.t, os.MkdirAll(filepath.Dir(d.path(name)), 0o700))
	check(d.t, os.WriteFile(d.path(name), []byte(text), 0o600))
}
