package fsm_test

import (
	"bytes"
	"maps"
	"slices"

	"github.com/fencekv/fencekv/fsm"
)

// The model's rules for uploads and restores.

func (m *model) stage(_ *fsm.Command, op *fsm.Stage) fsm.Decision {
	d := fsm.Decision{Outcome: fsm.OutcomeApplied, Code: fsm.Staged, Revision: m.header.Revision}
	switch have := uint64(len(m.parts)); {
	case have > 0 && m.parts[0].Upload != op.Upload, op.Number > have, op.Number < have && !bytes.Equal(m.parts[op.Number].Data, op.Data):
		return m.refuse(fsm.RestoreConflict)
	case op.Number < have:
		d.Outcome = fsm.OutcomeReplayed
	default:
		m.parts = append(m.parts, &fsm.Part{Upload: op.Upload, Number: have, AtMs: m.header.ClockMs, Data: op.Data})
	}
	return d
}

func (m *model) unstage(upload string) {
	if len(m.parts) > 0 && m.parts[0].Upload == upload {
		m.parts = nil
	}
}

// restore replaces the contents with those of a backup. It is never sent twice.
func (m *model) restore(c *fsm.Command, op *fsm.Restore) fsm.Decision {
	if len(m.parts) == 0 || m.parts[0].Upload != op.Upload {
		return m.refuse(fsm.RestoreConflict)
	}
	m.parts = nil
	h, saved := &m.header, op.Image.Header()
	number, last, lost := func(revision uint64) uint64 { return revision }, saved.Revision, slices.Clone(saved.Lost)
	renumbers := h.ClusterID != saved.ClusterID && (len(m.entries) > 0 || h.Compacted > 0)
	if renumbers {
		all, first := revisionsOf(op.Image), max(h.Revision, saved.Revision)+1
		number = func(revision uint64) uint64 {
			at, _ := slices.BinarySearch(all, revision)
			return first + uint64(at)
		}
		last, lost = first-1+uint64(len(all)), []fsm.Span{{First: 1, Last: first - 1}}
	}
	above := op.Least
	if known := max(h.Revision, h.Token, h.Floor, last, saved.Token, saved.Floor); above <= known {
		above = (known/fsm.EpochSize + 1) * fsm.EpochSize
	}
	if above > 950_000*fsm.EpochSize {
		return m.refuseLimit(fsm.MaxNumber)
	}
	h.Revision, h.Token, h.Horizon, h.Compacted, h.Floor = above, above, above, above, above+1
	h.Epoch, h.EventSeq = max(above/fsm.EpochSize, h.Epoch+1, saved.Epoch+1), max(above, h.EventSeq, saved.EventSeq)
	h.Lost = append(lost, fsm.Span{First: last + 1, Last: above})
	h.FloorSet = &fsm.Enforcement{Token: h.Floor, Revision: above, RequestID: c.Request.ID, WallMs: m.wallMs, Cause: fsm.CauseRestore}
	if h.ClusterID != saved.ClusterID {
		m.events = slices.Collect(op.Image.Events(0))
	}
	laterMs := h.ClockMs - saved.ClockMs
	m.sweeps = nil
	m.restoreKeys(op.Image, number, laterMs)
	m.restoreRequests(saved, number, laterMs)
	if h.Level >= fsm.Level3 { // an older backup may have keys that were never part of a tree
		maps.DeleteFunc(m.entries, func(key string, e *fsm.Entry) bool {
			if m.isClusters(key) && e.Now.NoPast {
				return true
			}
			return m.hasNoPast(key) && len(m.retained[key]) == 0 && m.treeKnownFrom(e).Revision == 0
		})
	}
	m.restoreFences(op.Image, laterMs)
	if h.Level >= fsm.Level2 {
		m.restorePolicies(op.Image, func(at fsm.Moment) fsm.Moment {
			if at.Revision != 0 {
				at.Revision = min(number(at.Revision), last)
			}
			return at
		})
	}
	if m.journal = m.journals[saved.Index]; renumbers {
		m.journal = newJournal(above, m.entries)
	}
	for _, e := range sorted(m.entries) {
		if e.Now.Leased && h.Level >= fsm.Level3 {
			m.deleteLeased(e.Key, 0, "", false)
		}
	}
	return fsm.Decision{Outcome: fsm.OutcomeApplied, Code: fsm.Restored, Revision: above, MaxToken: h.Floor}
}

// restoreKeys takes the keys and their past from image. They keep their age.
func (m *model) restoreKeys(image *fsm.State, number func(uint64) uint64, laterMs int64) {
	value := func(v *fsm.Value) *fsm.Value {
		moved := *v
		moved.Revision = number(v.Revision)
		return &moved
	}
	m.entries, m.retained = map[string]*fsm.Entry{}, map[string][]*fsm.RetainedValue{}
	for e := range image.Entries("", "") {
		moved := &fsm.Entry{Key: e.Key, CreateRevision: number(e.CreateRevision), Now: value(e.Now), DeletedMs: e.DeletedMs}
		for _, v := range e.Earlier {
			moved.Earlier = append(moved.Earlier, value(v))
		}
		if e.Now.Deleted && e.DeletedMs != retainedMs {
			moved.DeletedMs += laterMs
		}
		m.entries[e.Key] = moved
	}
	for r := range image.Retained("") {
		m.retained[r.Key] = append(m.retained[r.Key], &fsm.RetainedValue{Key: r.Key, Value: value(r.Value), SinceMs: r.SinceMs + laterMs})
	}
}

// restoreFences ends all locks and waits. Whatever needed a token in the model or in image still needs one.
func (m *model) restoreFences(image *fsm.State, laterMs int64) {
	next := map[string]*fsm.Fence{}
	for f := range image.Fences("", "") {
		next[f.Resource] = &fsm.Fence{Resource: f.Resource, KeptUntilMs: f.KeptUntilMs + laterMs}
	}
	for _, f := range m.fences {
		next[f.Resource] = &fsm.Fence{Resource: f.Resource, KeptUntilMs: f.KeptUntilMs}
	}
	for _, f := range slices.AppendSeq(slices.Collect(maps.Values(m.fences)), image.Fences("", "")) {
		if f.Issued > 0 {
			next[f.Resource].KeptUntilMs = m.header.ClockMs + dayMs
		}
	}
	for resource := range image.Required("", "") {
		m.marks[resource] = true
	}
	m.fences, m.waiters = next, nil
	clear(m.leaseKeys)
	clear(m.choices)
	clear(m.absences)
	clear(m.lifetimes)
}

// restorePolicies keeps the model's quotas, and the longer retentions.
func (m *model) restorePolicies(image *fsm.State, moment func(fsm.Moment) fsm.Moment) {
	m.forgettings = map[string]fsm.Forgetting{"": {Deep: moment(fsm.Moment{Revision: image.Header().Compacted})}}
	for f := range image.Forgettings() {
		m.forgettings[f.Folder] = fsm.Forgetting{Folder: f.Folder, Direct: moment(f.Direct), Deep: moment(f.Deep)}
	}
	clear(m.leasedGone)
	for f := range image.LeasedForgettings() {
		m.leasedGone[f.Folder] = fsm.Forgetting{Folder: f.Folder, Direct: moment(f.Direct)}
	}
	for saved := range image.Policies() {
		if p := m.policies[saved.Prefix]; p != nil {
			p.RetentionMs = max(p.RetentionMs, saved.RetentionMs)
		} else {
			m.policies[saved.Prefix] = &saved
		}
	}
	for _, p := range m.policies {
		p.Forgotten = moment(image.TreeForgotten(p.Prefix))
	}
}
