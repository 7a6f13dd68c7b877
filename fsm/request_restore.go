package fsm

import "github.com/fencekv/fencekv/internal/state/shortrecord"

// restoreRecords gives s, which has none, the request records of an image. They keep their age, and so the rest of
// their windows. Both states share their memory.
func (s *State) restoreRecords(image *State, numbers *renumbering, laterMs int64) {
	by := shortrecord.Shift{LaterMs: laterMs}
	if numbers.above != 0 {
		by.Revision = numbers.newNumber
	}
	if s.level < min(image.level, Level5) {
		s.copyWholeRecords(image, numbers, laterMs)
	} else {
		s.lasting = image.lasting.shifted(by)
		s.brief = image.brief.shifted(by)
		s.hashKey = image.hashKey
	}
	if s.level >= Level4 {
		for gap := range image.RecordGaps() {
			gap.Horizon, gap.AtMs = s.horizon, gap.AtMs+laterMs
			s.putGap(gap)
		}
	}
	switch {
	case s.level < Level6:
	case image.level < Level6:
		s.windows = longestWindows(&image.settings)
	default:
		s.hashes = image.hashes.Shifted(shortrecord.Shift{LaterMs: laterMs})
		for _, step := range image.windows.Steps {
			s.windows.Steps = append(s.windows.Steps, WindowStep{numbers.newNumber(step.From), step.Ms})
		}
	}
}

// copyWholeRecords takes the records that the level of s knows from an image of a higher one.
func (s *State) copyWholeRecords(image *State, numbers *renumbering, laterMs int64) {
	for r := range image.Records() {
		next := *r
		next.AtMs += laterMs
		next.Revision = numbers.newNumber(r.Revision)
		s.list(s.level >= Level4 && image.brief.find(r.Key) != nil).add(next)
	}
}

// shifted returns the records after a restore. It only reads l.
func (l *recordList) shifted(by shortrecord.Shift) recordList {
	return recordList{
		byAge: l.byAge.shifted(by), byKey: l.byKey.copy(), total: l.total, byPrincipal: cloneMap(l.byPrincipal),
		short: shortList{l.short.Shifted(by), cloneMap(l.short.writers), cloneMap(l.short.principals)},
	}
}
