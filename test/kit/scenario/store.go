package scenario

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/configuration/canaries"
	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/fsm"
)

// The leases of reports and pipelines, as in the clients.
const (
	leaseTTL      = 15 * time.Second
	renewInterval = leaseTTL / 3
)

const admin = "admin"

// world is the store of one scenario, with those who use it.
type world struct {
	t      *testing.T
	out    io.Writer
	line   string   // that is running
	shown  []string // the fields of --show in the running step
	reason string   // its --reason

	s, backup *fsm.State
	changes   []fsm.Change // all so far
	began     time.Time
	pace      time.Duration     // passes before each step
	leases    []*lease          // that somebody renews
	revisions map[string]uint64 // by name
	names     map[uint64]string // by revision

	node      *canaries.Index  // nil unless a service waits for canaries
	keeper    *canaries.Keeper // the same
	isStalled bool

	services  map[string]*service
	processes map[string]*process  // that run, by name
	pipelines map[string]*pipeline // the latest of each prefix
}

// lease is a lock, or a key with a TTL.
type lease struct {
	principal, resource, id string
	token                   uint64
	renewed                 time.Time
}

func newWorld(t *testing.T, out io.Writer) *world {
	return &world{
		t: t, out: out, began: time.Now(), pace: 10 * time.Millisecond,
		revisions: map[string]uint64{}, names: map[uint64]string{},
		services: map[string]*service{}, processes: map[string]*process{}, pipelines: map[string]*pipeline{},
	}
}

func (w *world) setLevel(s *step) {
	if w.s != nil {
		w.failf("the level must come first")
	}
	w.found(uint64(w.number(w.firstArg(s))))
}

// found makes the store. Level 0 stands for the highest.
func (w *world) found(level uint64) {
	w.s = fsm.New()
	w.apply(fsm.Request{}, &fsm.Raise{Level: cmp.Or(level, fsm.KnownLevel())})
	access := accessFor(admin, fsm.Grant{Rights: fsm.ParseRight("read,write,lock,admin,access,restore")})
	access.Control = fsm.SwitchOn
	w.apply(fsm.Request{}, &fsm.FoundCluster{ClusterID: "scenario", Access: *access})
}

func accessFor(principal string, grants ...fsm.Grant) *fsm.ChangeAccess {
	return &fsm.ChangeAccess{
		Principals:  []fsm.Principal{{Name: principal, Grants: grants}},
		Credentials: []fsm.Credential{{ID: "of-" + principal, Principal: principal}},
	}
}

func (w *world) newID() string { return fmt.Sprint("id-", w.s.Index()) }

func (w *world) requestOf(principal string) fsm.Request {
	return fsm.Request{ID: w.newID(), Author: principal, Credential: "of-" + principal, Reason: w.reason}
}

func (w *world) try(r fsm.Request, op fsm.Op) (d fsm.Decision) {
	c := fsm.NewCommand(r, op)
	w.check(fsm.Validate(c))
	if fsm.LevelOf(op) > w.s.Level() && op.Kind() != fsm.KindRaise {
		w.failf("%s needs level %d", op.Kind(), fsm.LevelOf(op))
	}
	c.Stamp = fsm.Stamp{Term: 1, ClockMs: time.Since(w.began).Milliseconds(), WallMs: time.Now().UnixMilli()}
	b := w.s.Begin()
	d = b.Apply(fsm.Position{Index: w.s.Index() + 1, Term: 1}, c)
	w.s, w.changes = b.State(), append(w.changes, b.Changes()...)
	return d
}

func (w *world) apply(r fsm.Request, op fsm.Op) fsm.Decision {
	d := w.try(r, op)
	if d.Outcome == fsm.OutcomeRefused {
		w.failf("the store refuses %s of %s: %s", d.Op, d.Resource, d.Code)
	}
	return d
}

func (w *world) wait(s *step) { w.pass(w.duration(w.firstArg(s))) }

func (w *world) setPace(s *step) { w.pace = w.duration(w.firstArg(s)) }

// pass stops for each renewal and each deadline, so that they have their exact times.
func (w *world) pass(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		pause := time.Until(end)
		for _, l := range w.leases {
			pause = min(pause, renewInterval-time.Since(l.renewed))
		}
		if w.s == nil {
			time.Sleep(pause)
			return
		}
		if w.keeper != nil && w.keeper.DueAt().After(time.Now()) {
			pause = min(pause, time.Until(w.keeper.DueAt()))
		}
		if deadlineMs, found := w.s.NextDeadline(); found {
			pause = min(pause, time.Duration(deadlineMs)*time.Millisecond-time.Since(w.began))
		}
		time.Sleep(pause)
		w.apply(fsm.Request{}, &fsm.Tick{})
		for _, l := range w.leases {
			if time.Since(l.renewed) >= renewInterval {
				w.renewLease(l)
			}
		}
		w.keepRecords()
	}
}

func (w *world) renewLease(l *lease) {
	l.renewed = time.Now()
	w.apply(w.requestOf(l.principal), &fsm.Renew{Resource: l.resource, LeaseID: l.id})
}

// acquire takes a lease, and renews it until forget or release.
func (w *world) acquire(principal string, op *fsm.Acquire) *lease {
	op.LeaseID, op.TTLMs = w.newID(), leaseTTL.Milliseconds()
	d := w.apply(w.requestOf(principal), op)
	l := &lease{principal, op.Resource, d.LeaseID, d.Token, time.Now()}
	w.leases = append(w.leases, l)
	return l
}

func (w *world) lock(resource string) *lease {
	return w.acquire(admin, &fsm.Acquire{Resource: resource, Holder: "ci"})
}

func (w *world) forget(l *lease) {
	w.leases = slices.DeleteFunc(w.leases, func(other *lease) bool { return other == l })
}

// release may find that the lease has ended with its key, or with a restore.
func (w *world) release(l *lease) {
	w.forget(l)
	w.try(w.requestOf(l.principal), &fsm.Release{Resource: l.resource, LeaseID: l.id})
}

func (w *world) put(s *step) {
	ops, r := w.parseWrites(s, s.args), w.requestOf(admin)
	key, _, _ := strings.Cut(w.firstArg(s), "=")
	if ttl, given := s.take("ttl"); given {
		put, _ := ops[0].(*fsm.Put)
		w.apply(r, &fsm.Acquire{Resource: key, Holder: admin, LeaseID: r.ID, TTLMs: w.duration(ttl).Milliseconds(), Put: put, Replace: true})
		return
	}
	txn := &fsm.Txn{Resource: key, Ops: ops}
	_, txn.Rollback = s.take("rollback")
	if id, given := s.take("part-of"); given {
		r.PartOf = uint64(w.number(id))
	}
	if _, isUrgent := s.take("now"); isUrgent {
		r.PartOf = history.UrgentID(r.ID)
	}
	if trees := w.s.TreesToCheck(txn); len(trees) > 0 {
		r.TreeSum = w.s.TreeSum(trees)
	}
	var own []*lease
	for key := range fsm.Writes(txn) {
		covering := slices.IndexFunc(w.leases, func(l *lease) bool { return fsm.Covers(l.resource, key) })
		if covering >= 0 { // the pipeline has passed its token on
			txn.Tokens = append(txn.Tokens, w.leases[covering].token)
		} else if w.s.NeedsToken(key) {
			own = append(own, w.lock(key))
			txn.Tokens = append(txn.Tokens, own[len(own)-1].token)
		}
	}
	r.ID = w.newID()
	w.nameChange(s, w.apply(r, txn).Revision)
	for _, l := range own {
		w.release(l)
	}
}

// parseWrites also gives a step without a label the name of its first value.
func (w *world) parseWrites(s *step, pairs []string) (ops []fsm.Op) {
	for _, pair := range pairs {
		key, value, found := strings.Cut(pair, "=")
		switch {
		case !found:
			w.failf("%q is not KEY=VALUE", pair)
		case value == "":
			ops = append(ops, &fsm.Delete{Key: key})
		default:
			ops = append(ops, &fsm.Put{Key: key, Value: []byte(value)})
		}
		s.label = cmp.Or(s.label, value)
	}
	return ops
}

func (w *world) nameChange(s *step, revision uint64) {
	w.name(cmp.Or(s.label, "delete"), revision)
	s.label = ""
}

// name adds a mark to a name that is taken.
func (w *world) name(name string, revision uint64) {
	for w.revisions[name] != 0 {
		name += "'"
	}
	w.revisions[name] = revision
	w.names[revision] = cmp.Or(w.names[revision], name)
}

func (w *world) revisionOf(name string) uint64 {
	if w.revisions[name] == 0 {
		w.failf("no revision has the name %q", name)
	}
	return w.revisions[name]
}

var revisionInJSON = regexp.MustCompile(`\$[\w'-]+`)

// override sets the fields that some JSON has, which may be empty.
func (w *world) override(target any, text string) {
	if text == "" {
		return
	}
	text = revisionInJSON.ReplaceAllStringFunc(text, func(name string) string { return fmt.Sprint(w.revisionOf(name[1:])) })
	d := json.NewDecoder(strings.NewReader(text))
	d.DisallowUnknownFields()
	w.check(d.Decode(target))
}

func (w *world) setHistory(s *step) {
	settings := w.s.Settings()
	settings.History = int64(w.number(w.firstArg(s)))
	w.apply(w.requestOf(admin), &fsm.Configure{Settings: settings})
}

func (w *world) retain(s *step) {
	w.apply(w.requestOf(admin), &fsm.SetPolicy{Prefix: w.firstArg(s), RetentionMs: (24 * time.Hour).Milliseconds()})
}

func (w *world) backUp(*step) { w.backup = w.s }

// restore ends all leases. The processes keep running, and their next reports are under their old keys.
func (w *world) restore(s *step) {
	if w.backup == nil {
		w.failf("there is no backup")
	}
	upload := w.newID()
	w.apply(w.requestOf(admin), &fsm.Stage{Upload: upload, Data: []byte("image")})
	w.apply(w.requestOf(admin), &fsm.Restore{Upload: upload, Parts: 1, Image: w.backup})
	w.leases = nil
	s.label = cmp.Or(s.label, "restore")
}
