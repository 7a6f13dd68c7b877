package scenario

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/snapshot"
)

// Transcript turns the log of a real store, which runs in simulated time, into a scenario.
// Values must be single words, and principals must have no
// digits. Keys with a TTL are left out, except for reports.
type Transcript struct {
	t     *testing.T
	batch *fsm.Batch
	s     *fsm.State

	events    []event
	names     map[uint64]string // of the revisions that have an event
	mentioned map[uint64]bool   // of those
	services  map[string]string // by principal, its step
	reporters map[string]*reporter
	pipelines map[string]*writer // the latest of each prefix
}

// event is a line of the scenario.
type event struct {
	wallMs   int64
	revision uint64 // 0 if it has none
	steps    string
}

// reporter is a process.
type reporter struct {
	name    string
	writeMs int64
}

// writer is a pipeline.
type writer struct {
	token uint64
	alive bool
	node  string // that continues its rollout
}

// NewTranscript returns a Transcript of an empty store.
func NewTranscript(t *testing.T) *Transcript {
	return &Transcript{
		t: t, batch: fsm.New().Begin(), s: fsm.New(), names: map[uint64]string{}, mentioned: map[uint64]bool{},
		services: map[string]string{}, reporters: map[string]*reporter{}, pipelines: map[string]*writer{},
	}
}

// Add applies the next command of the log.
func (tr *Transcript) Add(at fsm.Position, entry []byte) {
	c, err := fsm.Decode(entry)
	tr.check(err)
	restore, restores := c.Op.(*fsm.Restore)
	if restores {
		restore.Image = tr.readImage()
	}
	d := tr.batch.Apply(at, c)
	isRecord := func(c fsm.Change) bool { return fsm.IsCanaryRecord(c.Key) } // only a leader can write those
	changes, wallMs := slices.DeleteFunc(slices.Clone(tr.batch.Changes()), isRecord), c.Stamp.WallMs
	if restores && d.Outcome == fsm.OutcomeApplied {
		tr.mentioned[d.Revision] = true
		tr.addRestore(restore.Image, event{wallMs, d.Revision, "restore"})
	}
	tr.s = tr.batch.State()
	var writes []fsm.Change
	for _, change := range changes {
		if fsm.IsReport(change.Key) {
			tr.addReport(change)
		} else if !change.Value.Leased {
			writes = append(writes, change)
		}
	}
	tr.addWrites(writes)
	for _, prefix := range slices.Sorted(maps.Keys(tr.pipelines)) {
		p, f := tr.pipelines[prefix], tr.s.Fence(rollouts.PipelineLock(prefix, tr.pipelines[prefix].token))
		if p.alive && (f == nil || f.Lock == nil || rollouts.HeldLock(tr.s, prefix, p.token) == "") {
			p.alive = false
			tr.add(event{wallMs, 0, "abandon " + prefix})
		}
		if !p.alive {
			tr.addNode(prefix, p, wallMs)
		}
	}
}

// addNode notes when a node begins or ceases to continue a rollout.
func (tr *Transcript) addNode(prefix string, p *writer, wallMs int64) {
	r := rollouts.Read(tr.s, prefix)
	if r == nil || r.ContinuedBy == p.node {
		return
	}
	if p.node = r.ContinuedBy; p.node == "" {
		tr.add(event{wallMs, 0, "disown " + prefix})
	} else {
		tr.add(event{wallMs, 0, "adopt " + prefix + " " + p.node})
	}
}

func (tr *Transcript) check(err error) {
	if err != nil {
		tr.t.Fatal(err)
	}
}

func (tr *Transcript) add(e event) {
	tr.events = append(tr.events, e)
	if e.revision != 0 {
		tr.names[e.revision] = fmt.Sprint("r", e.revision)
	}
}

func (tr *Transcript) readImage() *fsm.State {
	var file bytes.Buffer
	for _, part := range tr.s.Staged() {
		file.Write(part.Data)
	}
	image, _, _ := snapshot.Read(&file, tr.s.ImageLimit()) // the store refuses a damaged one
	return image
}

// addRestore puts the backup right after the last event that the image has.
func (tr *Transcript) addRestore(image *fsm.State, restore event) {
	for i, e := range slices.Backward(tr.events) {
		if e.revision != 0 && e.revision <= image.Revision() {
			tr.events = slices.Insert(tr.events, i+1, event{e.wallMs, 0, "backup"})
			break
		}
	}
	tr.add(restore)
}

func (tr *Transcript) addReport(c fsm.Change) {
	v, p := c.Value, tr.reporters[c.Key]
	switch {
	case !v.Deleted:
		tr.addReportWrite(c)
	case p == nil:
	case v.Origin == fsm.OriginExpiry:
		tr.addSilence(p, v.WallMs)
		tr.add(event{v.WallMs, v.Revision, "wait 0s"})
	default:
		verb := "exit"
		for other, reason := range farewells {
			if reason == v.Reason {
				verb = other
			}
		}
		tr.add(event{v.WallMs, v.Revision, verb + " " + p.name})
	}
}

// addSilence lets a report expire at a given time.
func (tr *Transcript) addSilence(p *reporter, endMs int64) {
	tr.add(event{max(p.writeMs, endMs-leaseTTL.Milliseconds()), 0, fmt.Sprintf("renew %s; mute %[1]s", p.name)})
}

func (tr *Transcript) addReportWrite(c fsm.Change) {
	var r wire.ConsumerReport
	tr.check(json.Unmarshal(c.Value.Data, &r))
	author, omitted := c.Value.Sender(), []string{"startedMs", "prefixes"}
	tr.services[author] = fmt.Sprint("service ", author, " ", strings.Join(r.Prefixes, " "))
	p, flags := tr.reporters[c.Key], ""
	if p == nil {
		p = &reporter{name: fmt.Sprint(author, "0/", len(tr.reporters)+1)}
		if regexp.MustCompile(`^` + regexp.QuoteMeta(author) + `\d[\w-]*$`).MatchString(r.Name) {
			p.name = fmt.Sprint(r.Name, "/", len(tr.reporters)+1)
		}
		tr.reporters[c.Key] = p
	}
	if strings.HasPrefix(p.name, r.Name+"/") {
		omitted = append(omitted, "name")
	}
	if c.Value.Revision == tr.s.Entry(c.Key).CreateRevision { // keys decide the order of equal consumers
		_, id, _ := strings.Cut(c.Key, wire.ConsumerInfix)
		flags = fmt.Sprintf(" --id=%.8s", id)
	}
	p.writeMs = c.Value.WallMs
	tr.add(event{p.writeMs, c.Value.Revision, fmt.Sprintf("report %s %s%s", p.name, tr.encode(&r, omitted...), flags)})
}

// addWrites adds a change, which may have the record of a pipeline.
func (tr *Transcript) addWrites(writes []fsm.Change) {
	if len(writes) == 0 {
		return
	}
	v, words := writes[0].Value, []string{"put"}
	for _, c := range writes {
		prefix, _ := strings.CutSuffix(strings.TrimPrefix(c.Key, wire.RolloutPrefix), "@rollout")
		if c.Key == rollouts.RecordKey(prefix) {
			words[0] = tr.recordStep(prefix, c.Value)
		} else {
			words = append(words, c.Key+"="+string(c.Value.Data))
		}
	}
	if words[0] == "put" && history.IsRollback(v) {
		words = append(words, "--rollback")
	}
	if words[0] == "put" && v.PartOf != 0 {
		words = append(words, fmt.Sprint("--part-of=", v.PartOf%math.MaxInt32))
	}
	if v.Reason != "" {
		words = append(words, "--reason="+url.QueryEscape(v.Reason))
	}
	tr.mentioned[v.Revision] = true // the runner would name it after a value
	tr.add(event{v.WallMs, v.Revision, strings.Join(words, " ")})
}

func (tr *Transcript) recordStep(prefix string, v *fsm.Value) string {
	var r records.Record
	tr.check(json.Unmarshal(v.Data, &r))
	verb := "record"
	if p := tr.pipelines[prefix]; p == nil || p.token != r.Token {
		verb = "rollout"
		tr.pipelines[prefix] = &writer{token: r.Token, alive: true}
	}
	r.Token = 0
	return fmt.Sprint(verb, " ", prefix, " ", tr.encode(&r, "token", "holder"))
}

// marked is added to revisions, so that they can be found in JSON.
const marked = 9_000_000_000_000_000_000

var markedRevision = regexp.MustCompile(`\b9\d{18}\b`)

// encode returns JSON with names in place of revisions. It changes its argument.
func (tr *Transcript) encode(pointer any, omitted ...string) string {
	tr.markRevisions(reflect.ValueOf(pointer))
	whole, err := json.Marshal(pointer)
	tr.check(err)
	var fields map[string]json.RawMessage
	tr.check(json.Unmarshal(whole, &fields))
	maps.DeleteFunc(fields, func(name string, _ json.RawMessage) bool { return slices.Contains(omitted, name) })
	rest, err := json.Marshal(fields)
	tr.check(err)
	text := markedRevision.ReplaceAllStringFunc(string(rest), func(number string) string { return "$r" + strings.TrimLeft(number[1:], "0") })
	return strings.NewReplacer(" ", `\u0020`, ";", `\u003b`).Replace(text)
}

// markRevisions replaces each revision with the last one up to it that has an event. Counts are signed.
func (tr *Transcript) markRevisions(v reflect.Value) {
	switch v = reflect.Indirect(v); v.Kind() {
	case reflect.Uint64:
		if last := lastUpTo(tr.names, v.Uint()); last != 0 {
			tr.mentioned[last] = true
			v.SetUint(marked + last)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			tr.markRevisions(v.Field(i))
		}
	case reflect.Slice:
		for i := range v.Len() {
			tr.markRevisions(v.Index(i))
		}
	case reflect.Map:
		for key, value := range v.Seq2() {
			changed := reflect.New(value.Type()).Elem()
			changed.Set(value)
			tr.markRevisions(changed)
			v.SetMapIndex(key, changed)
		}
	}
}

// Finish returns the scenario. It ends with the status of some prefixes at present, as the real store has it.
func (tr *Transcript) Finish(title string, prefixes ...string) string {
	var out strings.Builder
	fmt.Fprintf(&out, "== %s\npace 0s\nlevel %d\n", title, tr.s.Level())
	for _, principal := range slices.Sorted(maps.Keys(tr.services)) {
		fmt.Fprintln(&out, tr.services[principal])
	}
	nowMs := time.Now().UnixMilli()
	for _, key := range slices.Sorted(maps.Keys(tr.reporters)) {
		if l := tr.s.Lifetime(key); l != nil {
			tr.addSilence(tr.reporters[key], nowMs+l.DeadlineMs-tr.s.ClockMs())
		}
	}
	tr.writeEvents(&out, nowMs)
	w := &world{t: tr.t, out: &out, s: tr.s, names: maps.Clone(tr.names)}
	maps.DeleteFunc(w.names, func(revision uint64, _ string) bool { return !tr.mentioned[revision] })
	for _, prefix := range prefixes {
		fmt.Fprintln(&out, "status", prefix)
		w.printStatus(&step{args: []string{prefix}})
	}
	return out.String()
}

func (tr *Transcript) writeEvents(out io.Writer, nowMs int64) {
	slices.SortStableFunc(tr.events, func(a, b event) int { return cmp.Compare(a.wallMs, b.wallMs) })
	events := append(tr.events, event{wallMs: nowMs})
	atMs := time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli() // where simulated time begins; a status may have times
	for _, e := range events {
		var steps []string
		if pause := time.Duration(min(e.wallMs, nowMs)-atMs) * time.Millisecond; pause > 0 {
			steps, atMs = append(steps, "wait "+pause.String()), min(e.wallMs, nowMs)
		}
		if tr.mentioned[e.revision] {
			steps = append(steps, tr.names[e.revision]+": "+e.steps)
		} else if e.steps != "" {
			steps = append(steps, e.steps)
		}
		if len(steps) > 0 {
			fmt.Fprintln(out, strings.Join(steps, "; "))
		}
	}
}
