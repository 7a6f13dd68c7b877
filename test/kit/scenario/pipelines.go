package scenario

import (
	"cmp"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// pipeline writes what apply --rollout writes, but decides nothing. The scenario does that.
type pipeline struct {
	prefix      string
	record      records.Record
	lock, alive *lease
	back        []fsm.Op // undoes its change
	node        *lease   // of the node that continues its rollout; may be nil
}

func (w *world) beginRollout(s *step) {
	p := &pipeline{prefix: w.firstArg(s)}
	p.lock = w.lock(p.prefix)
	p.alive = w.lock(rollouts.PipelineLock(p.prefix, p.lock.token))
	w.pipelines[p.prefix] = p
	ops := w.parseWrites(s, s.args[1:])
	r := &p.record
	*r = records.Begin("ci", p.lock.token, len(ops), "")
	var previous uint64
	if len(ops) > 0 {
		previous = w.s.Revision()
	}
	keys, deleted := w.prepareWrites(p, ops)
	r.PlanTree(keys, previous)
	if sizes := s.takeList("stages"); len(sizes) > 0 {
		r.PlanStages(sizes, deleted)
	}
	w.override(r, s.json)
	r.Stored(w.writeRecord(p, ops...))
	s.label = cmp.Or(s.label, "watch")
}

// prepareWrites notes how to undo a change. It returns how many keys that leaves, and those that it deletes.
func (w *world) prepareWrites(p *pipeline, ops []fsm.Op) (keys int, deleted []string) {
	for e := range w.s.Entries(p.prefix, "") {
		if !e.Now.Deleted && !e.Now.Leased {
			keys++
		}
	}
	for key, put := range fsm.Writes(&fsm.Txn{Ops: ops}) {
		if e := w.s.Entry(key); e != nil && !e.Now.Deleted {
			p.back = append(p.back, &fsm.Put{Key: key, Value: e.Now.Data})
		} else {
			p.back = append(p.back, &fsm.Delete{Key: key})
			keys++
		}
		if put == nil {
			keys--
			deleted = append(deleted, strings.TrimPrefix(key, p.prefix))
		}
	}
	return keys, deleted
}

func (w *world) writeRecord(p *pipeline, ops ...fsm.Op) (revision uint64) {
	if len(ops) == 0 { // the token needs a key under the prefix
		ops = []fsm.Op{&fsm.Check{Key: p.prefix + "@rollout", If: fsm.Condition{Absent: true}}}
	}
	txn := &fsm.Txn{Resource: p.prefix, Tokens: []uint64{p.lock.token}}
	txn.Ops = append(ops, &fsm.Put{Key: rollouts.RecordKey(p.prefix), Value: p.record.Encode(), ContentType: wire.TypeJSON})
	txn.Rollback = w.s.Level() >= fsm.Level3 && rollouts.RecordsUndo(txn)
	return w.apply(w.requestOf(admin), txn).Revision
}

func (w *world) pipelineOf(s *step) *pipeline {
	p := w.pipelines[w.firstArg(s)]
	if p == nil {
		w.failf("%s has no pipeline", s.args[0])
	}
	return p
}

// progress is for a pipeline with stages.
func (w *world) progress(p *pipeline) *wire.StageProgress {
	if p.record.Stages == nil {
		w.failf("the rollout has no stages")
	}
	return rollouts.Collect(w.s).Progress(p.prefix)
}

func (w *world) admit(s *step) {
	p := w.pipelineOf(s)
	if p.record.AdmitMore(w.progress(p), w.s.Revision()) {
		w.writeRecord(p)
	}
}

func (w *world) openNextStage(s *step) {
	p := w.pipelineOf(s)
	p.record.OpenNextStage(w.progress(p), w.s.Revision())
	w.writeRecord(p)
	w.admit(s)
}

func (w *world) changeRecord(s *step) {
	p := w.pipelineOf(s)
	w.override(&p.record, s.json)
	if slices.Contains(w.leases, p.lock) {
		w.writeRecord(p, w.parseWrites(s, s.args[1:])...)
		return
	}
	other := *p // somebody else ends the rollout
	other.lock = w.lock(p.prefix)
	written := w.writeRecord(&other, w.parseWrites(s, s.args[1:])...)
	s.label = cmp.Or(s.label, "end")
	w.nameChange(s, written)
	w.release(other.lock)
}

func (w *world) finish(s *step) {
	p := w.pipelineOf(s)
	p.record.Finish()
	w.writeRecord(p)
	w.abandon(s)
}

func (w *world) undo(s *step) {
	p := w.pipelineOf(s)
	p.record.Undo("a consumer has failed")
	s.label = cmp.Or(s.label, "undo")
	w.nameChange(s, w.writeRecord(p, p.back...))
	w.abandon(s)
}

func (w *world) abandon(s *step) {
	p := w.pipelineOf(s)
	w.release(p.alive)
	w.release(p.lock)
}

func (w *world) stopUntested(s *step) {
	p := w.pipelineOf(s)
	p.record.StopUntested(rollouts.UntestedCase(rollouts.Collect(w.s).Status(p.prefix, viewer(s))))
	w.writeRecord(p)
	w.abandon(s)
}

func (w *world) resume(s *step) {
	p := w.pipelineOf(s)
	p.lock = w.lock(p.prefix)
	p.alive = w.lock(rollouts.PipelineLock(p.prefix, p.lock.token))
	stuck, r := p.record, &p.record
	*r = records.Begin("ci", p.lock.token, 0, stuck.Reason)
	r.PlanTree(stuck.Keys, stuck.Previous)
	r.SetPolicy(stuck.Policy())
	if stuck.Stages != nil { // otherwise the run only watches the keys
		r.Continue(&stuck)
	}
	r.Stored(w.writeRecord(p))
}

func (w *world) adopt(s *step) {
	p := w.pipelineOf(s)
	if len(s.args) != 2 {
		w.failf("adopt needs a prefix and a node")
	}
	w.disown(s)
	w.apply(fsm.Request{}, &fsm.SetMember{Member: fsm.Member{Name: s.args[1]}})
	p.node = w.lock(rollouts.NodeLock(p.prefix, p.record.Token, s.args[1]))
}

func (w *world) disown(s *step) {
	if p := w.pipelineOf(s); p.node != nil {
		w.release(p.node)
		p.node = nil
	}
}
