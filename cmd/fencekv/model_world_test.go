package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/httpapi/server"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/sim"
)

// The model of a fleet runs real nodes, consumers and pipelines in simulated time. Only the users' programs are
// made up. So it knows which values each instance has, and why it fails. Its files are:
//
//	model_world_test.go       the store, and all that was written to it
//	model_fleet_test.go       services, their instances and their programs
//	model_steps_test.go       what people and accidents do
//	model_promises_test.go    the checks
//	model_repeat_test.go      how a story is told again, by its seed or as a scenario
//	model_test.go             fixed and drawn incidents
//	model_operations_test.go  drawn deployments, restores and other operations
//	model_targets_test.go     drawn tasks and recycled workers during the rollout of a target
//	model_sickness_test.go    programs that run but don't work, and the checks for them
//	model_health_test.go      drawn stories of services with a health check
//	model_merges_test.go      drawn merges that a pipeline applies amid trouble
//	model_unattended_test.go  drawn merges whose jobs and leaders are killed or paused, and the checks for them
//	model_reruns_test.go      values that are written again after their undo, and the checks for them
//	model_flapping_test.go    drawn values and accidents that fail only some health checks
//	model_canary_test.go      drawn edits, rollbacks and restores of services with a health check, and the checks for them
//	model_outcomes_test.go    the checks that know only what happens to the services
//	model_timetable_test.go   drawn stories whose events are fixed beforehand, to compare builds
//	model_figures_test.go     what those stories cost the services

const sharedLayer = "cfg/defaults/"

// world is the truth of one story.
type world struct {
	*company
	*rand.Rand            // owned by the story's goroutine
	glances    *rand.Rand // the same; says when people look at the status, so that a longer wait changes no other draw
	seed       uint64
	log        *storeLog
	began      time.Time
	dir        string
	viewers    map[string]*client.Client

	// These are guarded by mu, and so is all that they point to.
	secrets  map[string]string // by principal
	services []*fleetService
	changes  []*fleetChange
	writes   []storedWrite // the oldest first
	failover time.Time     // when a leader was last killed
	story    []string
	broken   bool // a promise is broken, so the story ends

	backedUp     []storedWrite
	restored     uint64 // the revision at which a restore has left the store
	restoredAt   time.Time
	databaseBack time.Time // until then, checks fail that need the database
	outage       trouble   // of the database that health checks need

	repository *repository // nil unless the story is about merges
}

// storedWrite is one write of a key, whoever has made it.
type storedWrite struct {
	revision   uint64
	key, value string // the value is empty after a delete
	at         time.Time
}

// settings are the values of a program, by name.
type settings map[string]string

var settingNames = []string{"color", "flag", "limit", "password", "shape", "size"}

// firstValues begins the values that keys have before any change.
const firstValues = "first-"

func (s settings) String() string {
	changed := slices.DeleteFunc(slices.Sorted(maps.Values(s)), func(value string) bool { return strings.HasPrefix(value, firstValues) })
	return cmp.Or(strings.Join(changed, " "), "the first values")
}

// inWorld tells a story. If that breaks a promise, it prints what has happened, and saves a scenario.
func inWorld(t *testing.T, seed uint64, nodes int, tell func(*world)) {
	t.Parallel()
	runWorld(t, seed, nodes, tell)
}

func runWorld(t *testing.T, seed uint64, nodes int, tell func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, seed, nodes)
		defer w.end()
		tell(w)
	})
}

func newWorld(t *testing.T, seed uint64, nodes int) *world {
	admin := wire.NewSecret()
	w := &world{Rand: rand.New(rand.NewPCG(seed, 0)), dir: t.TempDir(), secrets: map[string]string{"admin": admin.Text}}
	w.seed, w.glances, w.log = seed, rand.New(rand.NewPCG(seed, 1)), &storeLog{}
	w.began = time.Now().Add(election) // the first one takes a random time
	w.company = newCompany(t, nodes, func(o *server.Options) {
		o.AdminSecret = func() (wire.Secret, error) { return admin, nil }
		o.Node.RTT = 30 * time.Millisecond // fewer heartbeats to simulate
		o.Node.Parts.Stores.Log.(*sim.Log).Tap(w.log.add)
	})
	time.Sleep(time.Until(w.began))
	w.viewers = map[string]*client.Client{"admin": w.store.Connect(client.Config{AuthToken: admin.Text, Dial: w.machineOf("admin").dial})}
	w.grant("oncall", "read,write,lock,admin,rollout", "cfg/")
	w.viewers["oncall"] = w.store.Connect(client.Config{AuthToken: w.secrets["oncall"], Dial: w.machineOf("oncall").dial})
	w.watchWrites(0)
	time.Sleep(delivery)
	w.preset(sharedLayer, "limit")
	return w
}

func (w *world) end() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.t.Failed() || testing.Verbose() {
		w.t.Log("the story:\n" + strings.Join(w.story, "\n"))
	}
	if w.t.Failed() || *modelSave {
		w.saveScenario()
	}
	for _, i := range w.instances("") {
		i.retired = true
		i.last().end(killed)
	}
	for _, c := range w.changes {
		c.kill()
	}
	if w.repository != nil {
		for _, job := range w.repository.jobs {
			job.kill()
		}
	}
}

func (w *world) locked(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

func (w *world) grant(principal, rights string, prefixes ...string) {
	secret, p := wire.NewSecret(), wire.Principal{Name: principal}
	for _, prefix := range prefixes {
		p.Grants = append(p.Grants, wire.Grant{Prefix: prefix, Rights: strings.Split(rights, ",")})
	}
	_, err := w.viewers["admin"].ChangeAccess(w.t.Context(), wire.AccessChange{
		Principals: []wire.Principal{p}, Credentials: []wire.Credential{{ID: secret.ID, Principal: principal, Sum: secret.Sum[:]}},
	})
	if err != nil {
		w.t.Fatal(err)
	}
	w.locked(func() { w.secrets[principal] = secret.Text })
}

// preset gives a key its first value.
func (w *world) preset(layer, name string) {
	value := firstValues + strings.Split(layer, "/")[1]
	if _, err := w.viewers["admin"].Put(w.t.Context(), layer+name, []byte(value)); err != nil {
		w.t.Fatal(err)
	}
}

// watchWrites records the writes after a revision, until the next restore.
func (w *world) watchWrites(after uint64) {
	for _, prefix := range []string{"cfg/", "secrets/"} {
		w.running.Go(func() { w.recordWrites(prefix, after) })
	}
}

func (w *world) recordWrites(prefix string, after uint64) {
	for e, err := range w.viewers["admin"].Watch(w.t.Context(), prefix, after) {
		if err != nil {
			continue
		}
		w.locked(func() {
			for _, k := range e.Changes {
				value, _ := k.Bytes()
				replaced := w.changeOf(w.valueAt(k.Key, newestRevision))
				w.writes = append(w.writes, storedWrite{k.Revision, k.Key, string(value), w.storedAt(k)})
				w.tell("  revision %d: %s=%s", k.Revision, k.Key, value)
				if c := w.changeOf(string(value)); c != nil && c.revision == 0 {
					c.revision, c.written, c.replaces = k.Revision, time.Now(), replaced
				} else if c != nil && c.isRetrial(k.Revision) {
					c.revision, c.stages, c.retrial = k.Revision, []time.Time{time.Now()}, time.Now().Add(-delivery)
				} else if replaced != nil && w.expectsRules() {
					w.checkUndo(replaced)
				}
			}
		})
	}
}

// execute runs a command line as a principal, and returns its exit code.
func (w *world) execute(ctx context.Context, principal string, a *cli.App, out io.Writer, line string) int {
	w.locked(func() {
		a.Environ = []string{cli.EnvAddr + "=" + strings.Join(w.store.Endpoints(), ","), cli.EnvAuthToken + "=" + w.secrets[principal]}
	})
	a.Stdout, a.Stderr = out, out
	return execute(ctx, a, strings.Fields(line))
}

// The callers of the methods below hold w.mu.

// tell adds a line to the story.
func (w *world) tell(format string, args ...any) {
	if !w.broken {
		w.story = append(w.story, fmt.Sprintf("%6.1fs ", time.Since(w.began).Seconds())+fmt.Sprintf(format, args...))
	}
}

// storedAt returns when a write has happened. Its watch is late if that was at a node that is paused.
func (w *world) storedAt(k wire.WatchedKey) time.Time {
	at, err := time.Parse(time.RFC3339, k.At)
	if err != nil {
		w.t.Error(err)
	}
	if time.Since(at) < delivery {
		return time.Now()
	}
	return at
}

// expectsRules reports whether the checks run that know whom a rollout must blame and admit. They assume that
// troubles come one at a time.
func (w *world) expectsRules() bool { return w.repository == nil }

const newestRevision = ^uint64(0)

// valueAt returns the value of a key at a revision, as if some other revisions had not been written.
func (w *world) valueAt(key string, revision uint64, without ...uint64) string {
	for _, s := range slices.Backward(w.writes) {
		if s.key == key && s.revision <= revision && !slices.Contains(without, s.revision) {
			return s.value
		}
	}
	return ""
}

// settingsAt is like valueAt for all values of a service. It leaves out those that don't come from under a prefix.
func (w *world) settingsAt(s *fleetService, prefix string, revision uint64, without ...uint64) settings {
	all := settings{}
	for _, layer := range s.layers {
		for _, name := range settingNames {
			switch value := w.valueAt(layer+name, revision, without...); {
			case value == "":
			case strings.HasPrefix(layer, prefix):
				all[name] = value
			default:
				delete(all, name)
			}
		}
	}
	return all
}

// changeOf returns the change that has made up a value, or nil.
func (w *world) changeOf(value string) *fleetChange {
	for _, c := range w.changes {
		if c.value == value {
			return c
		}
	}
	return nil
}

// layerOf returns the layer in which a change has written a value, or "".
func (w *world) layerOf(value string) string {
	own, isShape := strings.CutPrefix(value, shapeOf)
	switch c := w.changeOf(own); {
	case c == nil:
		return ""
	case isShape:
		return c.alsoIn
	default:
		return c.layer
	}
}

// isLive reports whether the store has the value of a change.
func (w *world) isLive(c *fleetChange) bool {
	return w.valueAt(c.layer+c.name, newestRevision) == c.value
}

// instances returns those that follow keys under a prefix, or have done so.
func (w *world) instances(prefix string) (all []*instance) {
	for _, s := range w.services {
		if slices.ContainsFunc(s.layers, func(layer string) bool { return strings.HasPrefix(layer, prefix) }) {
			all = append(all, s.instances...)
		}
	}
	return all
}

// layers returns the prefixes that services follow.
func (w *world) layers() (all []string) {
	for _, s := range w.services {
		all = append(all, s.layers...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}
