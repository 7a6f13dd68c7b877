package scenario

import (
	"cmp"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/state/rollouts"
)

// pipeline writes what apply --rollout writes, but decides nothing. The scenario does that.
type pipeline struct {
	prefix      string
	record      rollouts.Record
	lock, alive *lease
	back        []fsm.Op // undoes its change
}

func (w *world) beginRollout(s *step) {
	p := &pipeline{prefix: w.firstArg(s)}
	p.lock = w.lock(p.prefix)
	p.alive = w.lock(rollouts.PipelineLock(p.prefix, p.lock.token))
	w.pipelines[p.prefix] = p
	ops := w.parseWrites(s, s.args[1:])
	r := &p.record
	*r = rollouts.Record{Phase: wire.PhaseRolling, Holder: "ci", Token: p.lock.token, Changes: int64(len(ops)), Yields: true, KnowsUnrelated: true}
	if len(ops) > 0 {
		r.Previous = w.s.Revision()
	}
	if sizes := s.takeList("stages"); len(sizes) > 0 {
		r.Stages = &rollouts.Stages{Stage: wire.Stage{Sizes: sizes, Number: 1}}
	}
	for e := range w.s.Entries(p.prefix, "") {
		if !e.Now.Deleted && !e.Now.Leased {
			r.Keys++
		}
	}
	for key, put := range fsm.Writes(&fsm.Txn{Ops: ops}) {
		w.prepareWrite(p, key, put == nil)
	}
	w.override(r, s.json)
	written := w.writeRecord(p, ops...)
	r.Revision = cmp.Or(r.Revision, written)
	s.label = cmp.Or(s.label, "watch")
}

// prepareWrite notes a write of the change in the record, and how to undo it.
func (w *world) prepareWrite(p *pipeline, key string, deletes bool) {
	if e := w.s.Entry(key); e != nil && !e.Now.Deleted {
		p.back = append(p.back, &fsm.Put{Key: key, Value: e.Now.Data})
	} else {
		p.back = append(p.back, &fsm.Delete{Key: key})
		p.record.Keys++
	}
	if !deletes {
		return
	}
	p.record.Keys--
	if st := p.record.Stages; st != nil {
		st.Deleted = append(st.Deleted, strings.TrimPrefix(key, p.prefix))
	}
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

func (w *world) noteBake(s *step) {
	p := w.pipelineOf(s)
	for _, service := range rollouts.Collect(w.s).Progress(p.prefix).Trials.Survivors {
		if len(service.Reports) > 0 {
			p.record.NotePassed(service)
		}
	}
	w.writeRecord(p)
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
	p.record.Phase = wire.PhaseDone
	w.writeRecord(p)
	w.abandon(s)
}

func (w *world) undo(s *step) {
	p := w.pipelineOf(s)
	p.record.Phase, p.record.Failure = wire.PhaseRolledBack, "a consumer has failed"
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
	p.record.NoteUntested(rollouts.Collect(w.s).Status(p.prefix, viewer(s)))
	w.writeRecord(p)
	w.abandon(s)
}

func (w *world) resume(s *step) {
	p := w.pipelineOf(s)
	p.lock = w.lock(p.prefix)
	p.alive = w.lock(rollouts.PipelineLock(p.prefix, p.lock.token))
	r := &p.record
	r.Token, r.Untested = p.lock.token, ""
	if r.Stages == nil { // such a run only watches the keys
		r.Revision, r.Changes = 0, 0
	}
	r.Revision = cmp.Or(r.Revision, w.writeRecord(p))
}
