package fsm_test

import (
	"slices"

	"github.com/fencekv/fencekv/fsm"
)

// The model's rules for how long request records stay. Its histories have no brief IDs.

// keptRecord is a request record. A short one keeps all its fields here.
type keptRecord struct {
	fsm.Record
	short   bool
	untilMs int64 // the end of its window
}

// remembered is what the model knows of requests.
type remembered struct {
	records []keptRecord // oldest first
	hashes  []keptRecord // that were dropped within their window

	// Since the window was last chosen.
	sample                      []keptRecord
	windowMs, beganMs, reviewMs int64
}

const wholeLoad = 1 << 20

// weigh returns what records count towards the two limits.
func weigh(records []keptRecord) (weight, bytes int64) {
	var short int64
	for _, r := range records {
		if r.short {
			short++
		} else {
			weight++
			bytes += r.Size()
		}
	}
	return weight + (short+15)/16, bytes + 40*short
}

func (m *model) loadOf(records []keptRecord) int64 {
	weight, bytes := weigh(records)
	return max(weight*wholeLoad/m.header.Settings.MaxRequests, bytes*wholeLoad/max(1, m.header.Settings.MaxSize/8))
}

func (m *model) hashLimit() int64 { return max(1, m.header.Settings.MaxSize/8/80) }

func (m *model) keepRecord(r fsm.Record) {
	busy, isSimple := fsm.CurrentThresholds(), slices.Contains([]fsm.Kind{fsm.KindPut, fsm.KindDelete, fsm.KindTouch}, r.Op)
	kept := keptRecord{Record: r}
	kept.short = m.header.Level >= fsm.Level5 && isSimple && r.Verdict == fsm.VerdictApplied &&
		int64(len(m.records)) >= busy.BusyCount && m.loadOf(m.records) >= busy.BusyLoad
	if m.header.Level >= fsm.Level6 {
		m.reviewWindow()
		kept.untilMs = r.AtMs + m.windowMs
		m.sample = append(m.sample, kept)
	}
	m.records = append(m.records, kept)
}

func (m *model) reviewWindow() {
	now, load := m.header.ClockMs, m.loadOf(m.sample)
	if now < m.reviewMs && load < wholeLoad/8 {
		return
	}
	m.windowMs = m.header.Settings.RequestRetentionMs
	if load > 0 {
		m.windowMs = min(m.windowMs, max(1, now-m.beganMs)*(wholeLoad*15/16)/load)
	}
	free := max(0, m.hashLimit()-int64(len(m.hashes)))
	m.windowMs = m.windowMs * min(100, 200*free/m.hashLimit()) / 100
	m.sample, m.beganMs, m.reviewMs = nil, now, now+1_000+m.windowMs/16
}

func (m *model) configure(op *fsm.Configure) {
	m.header.Settings = op.Settings
	m.sample, m.reviewMs = nil, 0
}

// promiseAll gives the records from before level 6 a window.
func (m *model) promiseAll(windowMs int64) {
	m.records = slices.Clone(m.records)
	for i := range m.records {
		m.records[i].untilMs = m.records[i].AtMs + windowMs
	}
}

// forgetRecords drops at most so many whole records, or the short ones that count as much.
func (m *model) forgetRecords(most int) {
	limits, now := m.header.Settings, m.header.ClockMs
	before, _ := weigh(m.records)
	for len(m.records) > 0 {
		oldest := m.records[0]
		weight, bytes := weigh(m.records)
		stays := oldest.AtMs+limits.RequestRetentionMs > now && weight <= limits.MaxRequests && bytes <= limits.MaxSize/8
		if stays || before-weight == int64(most) {
			break
		}
		m.records = m.records[1:]
		m.header.Horizon = max(m.header.Horizon, oldest.Revision)
		if m.header.Level >= fsm.Level6 && oldest.untilMs > now && findKept(m.hashes, oldest.Key) == nil {
			m.hashes = append(m.hashes, oldest)
		}
	}
	for moved := 0; len(m.hashes) > 0; m.hashes = m.hashes[1:] {
		if m.hashes[0].untilMs <= now {
			continue
		}
		if moved == 2 || int64(len(m.hashes)) <= m.hashLimit()/4 {
			return
		}
		m.hashes = append(m.hashes, m.hashes[0])
		moved++
	}
}

func findKept(all []keptRecord, key string) *keptRecord {
	if i := slices.IndexFunc(all, func(r keptRecord) bool { return r.Key == key }); i >= 0 {
		return &all[i]
	}
	return nil
}

func (m *model) record(scope, id string) *fsm.Record {
	if r := findKept(m.records, nameOf(scope, id)); r != nil {
		return &r.Record
	}
	return nil
}

// mayBeForgotten reports whether a request without a record may have had one.
func (m *model) mayBeForgotten(c *fsm.Command) bool {
	r := c.Request
	hasHash := c.Op.Kind() != fsm.KindRenew && findKept(m.hashes, nameOf(scopeOf(c.Op), r.ID)) != nil
	return r.ID != "" && (hasHash || r.HasBase && r.Base < m.header.Horizon)
}

func (m *model) promisedUntil(c *fsm.Command, d fsm.Decision) int64 {
	if m.header.Level < fsm.Level6 || c.Request.ID == "" || c.Op.Kind() == fsm.KindRenew {
		return 0
	}
	if r := findKept(slices.Concat(m.hashes, m.records), nameOf(scopeOf(c.Op), c.Request.ID)); r != nil {
		return max(m.header.ClockMs, r.untilMs)
	}
	if d.Outcome == fsm.OutcomeReplayed || d.Applied != nil {
		return m.header.ClockMs
	}
	return 0
}

// restoreRequests takes what the model remembered when the backup was made. That has nothing of acquires.
func (m *model) restoreRequests(saved fsm.Header, number func(uint64) uint64, laterMs int64) {
	restored := func(all []keptRecord) (moved []keptRecord) {
		for _, r := range all {
			if r.Op != fsm.KindAcquire {
				r.Revision = number(r.Revision)
				r.AtMs += laterMs
				r.untilMs += laterMs
				moved = append(moved, r)
			}
		}
		return moved
	}
	then := m.pastRequests[saved.Index]
	m.remembered = remembered{records: restored(then.records), hashes: restored(then.hashes)}
	if saved.Level < fsm.Level6 {
		m.promiseAll(saved.Settings.RequestRetentionMs)
	}
}
