package fsm_test

import (
	"bytes"
	"crypto/sha256"
	"crypto/sha512"
	"fmt"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/snapshot"

	pasts "github.com/fencekv/fencekv/configuration/history"
)

// draw makes up the operations of one step. id is the request ID of the last.
type draw func(a *author, s *fsm.State, id string, c *choices) []fsm.Op

// nextOfAll returns the commands of a step. Unlike next, it draws from every operation, and resends some of
// them. past has the states of the history so far, the newest last.
func (a *author) nextOfAll(t failer, past []*fsm.State, step choices) []entry {
	all := a.drawFromAll(t, past, step)
	if len(all) == 0 || sha512.Sum512_256(step)[0]%4 != 0 {
		return all
	}
	if last := all[len(all)-1].c; last.Request.ID != "" && last.Op.Kind() != fsm.KindRestore { // the model replays no restore
		a.at.Index++
		all = append(all, entry{a.at, last})
	}
	return all
}

func (a *author) drawFromAll(t failer, past []*fsm.State, step choices) (all []entry) {
	s, more := past[len(past)-1], sha512.Sum512(step)
	c := choices(more[:])
	if c.of(3) != 2 {
		if e, ok := a.next(s, step); ok {
			all = append(all, e)
		}
		return all
	}
	id := fmt.Sprint("n", a.at.Index+1)
	ops := pick(&c, rareDraws...)(a, s, id, &c)
	stamp := a.stamp(s, &c)
	for i, op := range ops {
		if op.Kind() != fsm.KindRaise && fsm.LevelOf(op) > s.Level() {
			continue
		}
		var r fsm.Request
		if len(fsm.Needs(op)) > 0 {
			r = rareRequest(s, op, &c)
			if r.ID = id; i < len(ops)-1 {
				r.ID = fmt.Sprint(id, "-", i)
			}
		}
		switch op := op.(type) {
		case *fsm.Restore:
			op.Image = backupOf(t, past[len(past)-1-c.of(len(past))])
		case *fsm.Erase, *fsm.SetPolicy:
			r.ID = pick(&c, r.ID, r.ID, "r1")
		}
		a.at.Index++
		command := fsm.NewCommand(r, op)
		command.Stamp = stamp
		all = append(all, entry{a.at, command})
	}
	return all
}

// rareRequest returns the request of somebody who may do everything, in most cases.
func rareRequest(s *fsm.State, op fsm.Op, c *choices) (r fsm.Request) {
	switch {
	case !s.AccessControl() && op.Kind() == fsm.KindChangeAccess:
		r.Credential = fsm.SocketCredential
	case !s.AccessControl():
	case strings.HasPrefix(fsm.Scope(op), "rollouts/"): // ann may write there, but is no administrator
		r.Author = pick(c, "ann", "root")
		r.Credential = "of-" + r.Author
	case c.of(8) == 7:
		setCaller(&r, op, c.of(256))
	case c.of(8) == 7:
		r.Author, r.Credential = "bob", "login"
	default:
		r.Author, r.Credential = "root", "of-root"
	}
	if s.PersonCount() > 0 {
		preferPerson(s, &r, op, c.of(256))
	}
	return r
}

func backupOf(t failer, s *fsm.State) *fsm.State {
	var file bytes.Buffer
	if _, err := snapshot.WriteBackup(&file, s); err != nil {
		t.Fatalf("write backup: %v", err)
	}
	backup, _, err := snapshot.Read(&file, snapshot.NoLimit)
	if err != nil {
		t.Fatalf("read backup: %v", err)
	}
	return backup
}

func drawPolicy(_ *author, _ *fsm.State, _ string, c *choices) []fsm.Op {
	return []fsm.Op{&fsm.SetPolicy{
		Prefix: pick(c, "app/", "app/", "app/db/"), RetentionMs: pick(c, int64(0), 2_000, 600_000, 2*dayMs, 2*dayMs),
		MaxBytes: pick(c, int64(0), 0, fsm.KeepSetting, 700, 1_500), MaxKeys: pick(c, int64(0), 0, fsm.KeepSetting, 1, 2),
	}}
}

// drawWrites changes one key several times, so that it has a past.
func drawWrites(a *author, s *fsm.State, _ string, c *choices) (ops []fsm.Op) {
	key := pick(c, "app/db/x", "app/y", "app/db/z")
	token, schema := newestToken(s, key), a.schema(s, key, c)
	for i := range 2 + c.of(3) {
		ops = append(ops, &fsm.Put{Key: key, Value: fmt.Append(nil, i), Token: token, Schema: schema})
	}
	if c.of(3) == 0 {
		ops = append(ops, &fsm.Delete{Key: key, Token: token})
	}
	return ops
}

// newestToken returns the last token that was issued for something that covers key, or 0.
func newestToken(s *fsm.State, key string) (token uint64) {
	for f := range s.Fences("", "") {
		if covers(f.Resource, key) {
			token = max(token, f.Issued)
		}
	}
	return token
}

func drawErase(_ *author, _ *fsm.State, _ string, c *choices) []fsm.Op {
	return []fsm.Op{&fsm.Erase{Key: pick(c, keys[:4]...)}}
}

// drawRollback makes the transaction that a node makes for the rollback of a tree.
func drawRollback(a *author, s *fsm.State, _ string, c *choices) []fsm.Op {
	ago := func(most int) uint64 { return s.Revision() - min(s.Revision(), uint64(c.of(most))) }
	prefix := pick(c, "app/", "app/db/")
	txn := &fsm.Txn{Resource: prefix, Unchanged: []fsm.Unchanged{{Prefix: prefix, Since: ago(3)}}, Rollback: s.Level() >= fsm.Level3}
	txn.Unchanged[0].IgnoreLeased = txn.Rollback && c.of(4) != 0
	to := ago(12)
	if txn.Rollback && to%2 == 0 { // the undo of the last change, which may exceed a quota
		to = max(pasts.LastChange(s, prefix), 1) - 1
	}
	if changes, err := pasts.Rollback(s, prefix, to); err == nil {
		txn.Ops, _ = pasts.Ops(changes)
	}
	for key, put := range fsm.Writes(txn) {
		if put != nil {
			put.Schema = a.schema(s, key, c)
		}
	}
	if token := newestToken(s, pick(c, "app/db/x", "app/y")); token > 0 {
		txn.Tokens = []uint64{token}
	}
	return []fsm.Op{txn}
}

func drawRestore(_ *author, _ *fsm.State, id string, c *choices) []fsm.Op {
	return []fsm.Op{
		&fsm.Stage{Upload: id, Data: []byte("x")},
		&fsm.Restore{Upload: id, Parts: 1, Least: pick(c, uint64(0), 3*fsm.EpochSize)},
	}
}

// drawUpload makes a part of an upload that is never restored, or ends that upload.
func drawUpload(_ *author, _ *fsm.State, _ string, c *choices) []fsm.Op {
	if c.of(2) == 0 {
		return []fsm.Op{&fsm.Unstage{Upload: "abandoned"}}
	}
	return []fsm.Op{&fsm.Stage{Upload: "abandoned", Number: uint64(c.of(2)), Data: []byte(pick(c, "x", "y"))}}
}

func drawAbsence(_ *author, s *fsm.State, _ string, c *choices) []fsm.Op {
	op := &fsm.SetPresence{Present: c.of(4) == 3}
	for w := range s.Waiters() {
		op.Waits = append(op.Waits, fsm.Wait{Resource: w.Resource, RequestID: w.RequestID})
	}
	return []fsm.Op{op}
}

// builds is the issuer of random histories.
var builds = fsm.Issuer{Name: "ci", URL: "https://ci.test", Audience: "kv", Mappings: []fsm.Mapping{{Subject: "build", Principal: "bob"}}}

// drawLogin lets bob log in, usually after the issuer was set.
func drawLogin(a *author, _ *fsm.State, _ string, c *choices) []fsm.Op {
	credential := fsm.Credential{ID: "login", Principal: "bob", Expires: wallStart + a.clock + pick(c, int64(2_000), dayMs)}
	return []fsm.Op{
		&fsm.ChangeAccess{Principals: everybody[2:3], Issuers: []fsm.Issuer{builds}},
		&fsm.KeepKeys{Issuer: "ci", Sum: builds.Sum(), Before: sha256.Sum256([]byte(pick(c, "", "old"))), Keys: pick(c, "old", "new")},
		&fsm.LogIn{Login: fsm.Login{Credential: credential, Issuer: "ci", Subject: "build"}, IssuerSum: builds.Sum()},
	}[c.of(4)/3:]
}

// wrongSum is the sum of no state.
var wrongSum = [32]byte{1}

// drawDuty makes some of the things that nodes do by themselves.
func drawDuty(_ *author, s *fsm.State, _ string, c *choices) []fsm.Op {
	name, last := pick(c, everybody...).Name, s.LastAudit()
	ops := []fsm.Op{
		&fsm.Raise{Level: fsm.Level2 + uint64(c.of(int(fsm.KnownLevel())-1))},
		&fsm.Audit{Index: last.Index, Sum: pick(c, last.Sum, wrongSum)},
		&fsm.NoteUses{Uses: []fsm.Use{{Principal: name, ID: "of-" + name}}},
		&fsm.AdvanceTokens{Above: min(s.Token(), fsm.MaxNumber/2) + uint64(c.of(3))},
	}
	return slices.DeleteFunc(ops, func(fsm.Op) bool { return c.of(2) == 0 })
}
