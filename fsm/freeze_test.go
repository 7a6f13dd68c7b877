package fsm_test

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/snapshot"
	"github.com/fencekv/fencekv/test/compat/frozen"
)

var freezeTo = flag.String("freeze.to", "", "`directory` for the stored log of a release; make campaign NAME=freeze sets it")

// TestFreezeLog writes random histories and their decisions. In test/compat, every later build must
// decide the same. It fails if the histories lack an operation, a refusal or a kind of record. Then
// extend them. It also runs between releases, because a release can only freeze what it can tell.
func TestFreezeLog(t *testing.T) {
	var log frozen.Log
	w := &logWriter{t: t, random: rand.NewChaCha8([32]byte{}), codes: map[fsm.Code]bool{}}
	for number := range 16 {
		w.found(number)
		w.firstSteps(number)
		w.featureSteps(number)
		w.randomSteps(60)
		for _, id := range []string{"holder", "waiter"} {
			w.do(id, &fsm.Acquire{Resource: "queued", Holder: id, LeaseID: id, Node: "n1", TTLMs: 2_000, WaitMs: 3_000})
		}
		if w.s.Level() >= fsm.Level2 {
			w.do("", &fsm.SetPresence{Waits: []fsm.Wait{{Resource: "queued", RequestID: "waiter"}}})
		}
		w.upload("pending", []byte("a part"))
		w.snapshot()
		w.do("", &fsm.Unstage{Upload: "pending"})
		w.do("", &fsm.Audit{})
		backup := w.backup()
		w.randomSteps(65)
		w.rareSteps(number, backup)
		if number == 7 { // a store that is finalized with data in it
			w.raise()
		}
		w.randomSteps(65)
		if number == 1 {
			w.sweeps()
		}
		if number == 2 {
			w.types()
			w.flood()
		}
		if number == 6 {
			w.hashes()
		}
		if number == 4 || number == 5 { // with access control and without
			w.scenarios()
		}
		w.snapshot()
		log, w.foreign = append(log, w.steps), backup
	}
	frozen.NeedAllOperations(t, w.entries)
	frozen.NeedAllRecords(t, w.snapshots)
	for _, code := range fsm.RefusalCodes() {
		if !w.codes[code] {
			t.Errorf("no command is refused as %s", code)
		}
	}
	t.Logf("%d commands with %d codes", len(w.entries), len(w.codes))
	frozen.Save(t, filepath.Join(cmp.Or(*freezeTo, t.TempDir()), frozen.LogFile), log)
}

// logWriter writes one history after the other.
type logWriter struct {
	t      *testing.T
	random *rand.ChaCha8

	// The current history.
	s       *fsm.State
	author  *author
	steps   []frozen.Step
	foreign []byte // a backup of the history before

	// All histories.
	entries, snapshots [][]byte
	codes              map[fsm.Code]bool
}

// found begins a history. Half of them have access control, and the last one runs out of numbers.
func (w *logWriter) found(number int) {
	w.s, w.author, w.steps = fsm.New(), &author{at: fsm.Position{Term: 1}}, nil
	if number%4 != 3 { // the others stay at the first level, like a store that was never finalized
		w.do("", &fsm.Raise{Level: fsm.KnownLevel()})
	}
	op := &fsm.FoundCluster{ClusterID: fmt.Sprint("cluster-", number), Above: uint64(number%3) * fsm.EpochSize}
	if number == 15 {
		op.Above = fsm.MaxNumber - 2*(fsm.MaxLocks+fsm.MaxWaitersTotal) - 40
	}
	if number%2 == 0 {
		op.Access = fsm.ChangeAccess{Control: fsm.SwitchOn, Principals: everybody}
		for _, p := range everybody {
			op.Access.Credentials = append(op.Access.Credentials, fsm.Credential{ID: "of-" + p.Name, Principal: p.Name})
		}
	}
	w.do("", op)
}

// firstSteps adds cases that random steps seldom reach, and that need a new store.
func (w *logWriter) firstSteps(number int) {
	switch number {
	case 0, 1:
		w.queue()
	case 2:
		w.join()
	case 3:
		w.fill()
	case 4, 5:
		w.resends()
	case 6:
		w.owners()
		w.canaryRecords()
	}
}

// owners tries to replace a report of another principal, and to let a lasting value expire.
func (w *logWriter) owners() {
	w.do("report", putWithTTL(drawnReport, "a", "report"))
	w.doAs("ann", "forged", putWithTTL(drawnReport, "b", "forged"))
	w.doAs("ann", "deleted", &fsm.Delete{Key: drawnReport})
	w.do("result", &fsm.Put{Key: "result"})
	w.do("required", &fsm.Require{Resource: "result"})
	w.do("expiring", putWithTTL("result", "a", "expiring"))
	w.do("leased", &fsm.Acquire{Resource: "result", Holder: "A", LeaseID: "leased", TTLMs: 2_000, Put: &fsm.Put{Key: "result"}})
}

// canaryRecords lets the cluster write a record, and clients try to change it.
func (w *logWriter) canaryRecords() {
	for _, value := range []string{"1", "2"} {
		w.do("", &fsm.KeepRecords{Records: []fsm.KeptRecord{keptAsItIs(w.s, drawnRecord, value), {Key: otherDrawnRecord}}})
	}
	w.do("record", &fsm.Put{Key: drawnRecord})
	w.do("expiring-record", putWithTTL(drawnRecord, "a", "record"))
	w.doAs("ann", "deleted-record", &fsm.Delete{Key: drawnRecord})
	w.do("removed-record", &fsm.Delete{Key: drawnRecord})
}

// queue lets several principals wait for locks that overlap. Some reach a limit or lose their rights.
func (w *logWriter) queue() {
	wait := func(principal, id, resource string) {
		w.doAs(principal, id, &fsm.Acquire{Resource: resource, Holder: id, LeaseID: id, Node: "n1", TTLMs: 2_000, WaitMs: 9_000})
	}
	wait("ann", "q1", "app/db/")
	w.doAs("bob", "stolen", &fsm.Put{Key: "app/db/x", Token: w.s.Token()})
	w.doAs("cy", "stolen", &fsm.Put{Key: "app/db/x", Token: w.s.Token()})
	wait("bob", "q2", "app/db/x")
	wait("bob", "q3", "app/db/z") // may wait only once
	wait("bob", "q4", "app/y")    // now holds as many as allowed
	wait("ann", "q5", "app/")
	wait("root", "q6", "app/db/z")
	wait("cy", "q7", "app/y")
	wait("root", "q8", "app/db/z")
	w.doAs("ann", "end", &fsm.Release{Resource: "app/db/", LeaseID: "q1"})
	wait("ann", "q1", "app/db/") // its lease has ended
	w.do("q8", &fsm.Withdraw{Resource: "app/db/z"})
	bob := everybody[2]
	bob.Disabled = true
	w.do("disable", &fsm.ChangeAccess{Principals: []fsm.Principal{bob}, RemoveCredentials: []string{"of-cy"}})
	for range 3 {
		w.author.clock += 2_000
		w.do("", &fsm.Tick{})
	}
	w.do("enable", &fsm.ChangeAccess{Principals: everybody, Credentials: []fsm.Credential{{ID: "of-cy", Principal: "cy"}}})
}

// join uses a secret that is good for one node, once.
func (w *logWriter) join() {
	w.do("secret", &fsm.ChangeAccess{Credentials: []fsm.Credential{{ID: "for-n3", Join: "n3"}}})
	for _, server := range []string{"n4-a", "n3-a", "n3-a", "n3-b", "n5-a"} {
		w.send(&fsm.Command{Op: &fsm.SetMember{Member: fsm.Member{Name: server[:2], ServerID: server}, JoinSecret: "for-n3"}})
	}
}

// fill writes to a small store until it is full.
func (w *logWriter) fill() {
	small := fsm.DefaultSettings()
	small.MaxSize = 4_000
	w.do("", &fsm.Configure{Settings: small})
	for i := range 24 {
		w.do(fmt.Sprint("f", i), &fsm.Put{Key: fmt.Sprint("full/", max(0, i-8)%12), Value: make([]byte, 200)})
	}
	for i := range 4 {
		key := fmt.Sprint("full/", i)
		w.do("lock", &fsm.Acquire{Resource: key + "/", Holder: "A", LeaseID: "full", TTLMs: 1_000})
		w.do("delete", &fsm.Delete{Key: key})
	}
	w.do("", &fsm.Configure{Settings: fsm.DefaultSettings()})
}

// resends sends each kind of request twice, and once more when its token is stale.
func (w *logWriter) resends() {
	token := w.do("lock", &fsm.Acquire{Resource: "twice", Holder: "A", LeaseID: "twice", TTLMs: 5_000}).Token
	ops := []fsm.Op{
		&fsm.Put{Key: "twice", Value: []byte("a"), Token: token},
		&fsm.Put{Key: "twice", Token: token, If: fsm.Condition{Absent: true}},
		&fsm.Txn{Resource: "twice", Tokens: []uint64{token}, Ops: []fsm.Op{&fsm.Put{Key: "twice"}, &fsm.Put{Key: "once"}}},
		&fsm.Delete{Key: "twice", Token: token},
		&fsm.Touch{Resource: "twice", Token: token},
		&fsm.Report{Resource: "twice", Point: "p", Token: token},
		&fsm.Renew{Resource: "twice", LeaseID: "twice"},
		&fsm.Require{Resource: "twice"},
		&fsm.Release{Resource: "twice", LeaseID: "twice"},
		&fsm.Revoke{Resource: "twice"},
	}
	for i, op := range ops {
		w.do(fmt.Sprint("t", i), op)
		w.do(fmt.Sprint("t", i), op)
	}
	for i, op := range ops {
		w.do(fmt.Sprint("t", i), op)
		w.do(fmt.Sprint("t", i), &fsm.Seal{Scope: "twice"})
	}
}

// randomSteps adds random commands. It sends some of those again that were not refused.
func (w *logWriter) randomSteps(count int) {
	var accepted []*fsm.Command
	for end := len(w.steps) + count; len(w.steps) < end; {
		step := w.choices()
		if recent := accepted[max(0, len(accepted)-3):]; step.of(6) == 0 && len(recent) > 0 {
			w.send(pick(&step, recent...))
			continue
		}
		if w.s.Level() >= fsm.Level2 && step.of(10) == 0 {
			w.do(fmt.Sprint("k", len(w.steps)), w.keepingOp(&step))
			continue
		}
		before := *w.author
		e, ok := w.author.next(w.s, step)
		if !ok || fsm.Validate(e.c) != nil || w.isDull(e) && w.random.Uint64()%4 != 0 {
			*w.author = before
			continue
		}
		if d := w.apply(e.c); d.Outcome != fsm.OutcomeRefused && d.Resource != "" {
			accepted = append(accepted, e.c)
		}
	}
}

// choices returns enough random bytes for every choice of a step.
func (w *logWriter) choices() choices {
	step := make(choices, 4*stepBytes)
	_, _ = w.random.Read(step) // never fails
	return step
}

// isDull reports whether a command is of a kind that would otherwise fill most of the log: it is
// refused, or it comes so late that all leases have ended.
func (w *logWriter) isDull(e entry) bool {
	_, d := w.s.Apply(e.at, e.c)
	return d.Outcome == fsm.OutcomeRefused || d.ClockMs > w.s.ClockMs()+1_000
}

// rareSteps adds what random steps never do. Each history gets one of the cases.
func (w *logWriter) rareSteps(number int, backup []byte) {
	last := w.s.LastAudit()
	w.do("", &fsm.Audit{Index: last.Index, Sum: [32]byte{1}})
	w.do("", &fsm.Audit{Index: last.Index, Sum: last.Sum})
	w.do("", &fsm.Configure{Settings: fsm.DefaultSettings()})
	switch number % 8 {
	case 0, 3:
		w.restore("own", backup, 0)
		w.restore("own", backup, 0)
	case 1, 2:
		w.restore("foreign", w.foreign, 7*fsm.EpochSize)
	case 4:
		w.restore("damaged", backup[:len(backup)/2], 0)
		w.do("missing", &fsm.Restore{Upload: "missing", Parts: 1})
		w.upload("first", []byte("one upload"))
		w.upload("second", []byte("at a time"))
	case 5:
		w.manyTokens()
	case 6:
		w.sequence()
	case 7:
		for i := range fsm.DefaultSettings().History + 2 {
			w.do(fmt.Sprint("h", i), &fsm.Put{Key: "history", Value: fmt.Append(nil, i)})
		}
		w.do("gone", &fsm.Delete{Key: "history"})
		w.do("back", &fsm.Put{Key: "history", Value: []byte{0, 0xff}, If: fsm.Condition{Absent: true}})
	}
}

// manyTokens exceeds the number of tokens that are valid at once, and then that of points.
func (w *logWriter) manyTokens() {
	var tokens []uint64
	for i := range fsm.MaxValidTokens + 1 {
		id := fmt.Sprint("slow", i)
		tokens = append(tokens, w.do(id, &fsm.Acquire{Resource: "slow", Holder: id, LeaseID: id, TTLMs: 1_000, Mode: fsm.ModeWrite}).Token)
		w.author.clock += 1_000
	}
	for i, token := range tokens[:3] {
		w.do(fmt.Sprint("late", i), &fsm.Put{Key: "slow", Token: token})
	}
	for i := range fsm.MaxPoints + 1 {
		w.do(fmt.Sprint("point", i), &fsm.Report{Resource: "slow", Point: fmt.Sprint("p", i), Token: tokens[2]})
	}
}

// sequence repeats and skips sequence numbers under a lock without an end.
func (w *logWriter) sequence() {
	token := w.do("endless", &fsm.Acquire{Resource: "counted", Holder: "A", LeaseID: "endless", TTLMs: fsm.EndlessTTLMs}).Token
	for _, number := range []uint64{1, 2, 2, 1, 4} {
		w.do("", &fsm.Put{Key: "counted", Value: []byte("v"), Token: token, Sequence: number})
	}
	w.do("", &fsm.Delete{Key: "counted", Token: token, Sequence: 3})
	w.do("seal", &fsm.Seal{Scope: "counted"})
	w.do("seal", &fsm.Put{Key: "counted", Token: token})
}

func (w *logWriter) restore(id string, image []byte, least uint64) {
	w.upload(id, image)
	w.do(id, &fsm.Restore{Upload: id, Parts: 2, Sum: sha256.Sum256(image), Least: least, Access: least != 0})
}

// upload stages an image in two parts.
func (w *logWriter) upload(id string, image []byte) {
	w.do("", &fsm.Stage{Upload: id, Data: image[:1]})
	w.do("", &fsm.Stage{Upload: id, Number: 1, Data: image[1:]})
}

func (w *logWriter) backup() []byte {
	var file bytes.Buffer
	if _, err := snapshot.WriteMarkedBackup(&file, w.s); err != nil {
		w.t.Fatal(err)
	}
	w.snapshots = append(w.snapshots, file.Bytes()) // the log has it as the parts of an upload
	return file.Bytes()
}

func (w *logWriter) snapshot() {
	file := frozen.Snapshot(w.t, w.s)
	w.steps[len(w.steps)-1].Snapshot, w.snapshots = file, append(w.snapshots, file)
}

// do applies an operation of somebody who may do everything.
func (w *logWriter) do(id string, op fsm.Op) fsm.Decision {
	return w.doAs("root", id, op)
}

func (w *logWriter) doAs(principal, id string, op fsm.Op) fsm.Decision {
	r := fsm.Request{ID: id, TreeSum: w.s.TreeSum(w.s.TreesToCheck(op))}
	if w.s.AccessControl() {
		r.Author, r.Credential = principal, "of-"+principal
	}
	return w.send(fsm.NewCommand(r, op))
}

// send applies a command without moving the clock.
func (w *logWriter) send(c *fsm.Command) fsm.Decision {
	if err := fsm.Validate(c); err != nil {
		w.t.Fatalf("%s: %v", c.Op.Kind(), err)
	}
	a := w.author
	a.at.Index++
	c.Stamp = fsm.Stamp{Term: a.at.Term, ClockMs: a.clock, WallMs: w.wallMs()}
	return w.apply(c)
}

func (w *logWriter) wallMs() int64 { return 1_700_000_000_000 + w.author.clock }

func (w *logWriter) apply(c *fsm.Command) (d fsm.Decision) {
	next, step := frozen.Apply(w.t, w.s, w.author.at, fsm.Encode(c))
	w.author.learn(w.s, next)
	if err := json.Unmarshal(step.Decision, &d); err != nil {
		w.t.Fatal(err)
	}
	w.s, w.steps, w.entries, w.codes[d.Code] = next, append(w.steps, step), append(w.entries, step.Entry), true
	return d
}
