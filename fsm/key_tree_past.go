package fsm

import "github.com/fencekv/fencekv/fsm/codec"

// pastBounds says how far back the entries of some keys reach. With it, a KeySearch skips the nodes of a keyTree
// that can't matter to a page of history. It ignores retained values, because those change without their entry.
type pastBounds struct {
	// created is the oldest first revision among the entries that have all their values, or 0 for none.
	created uint64
	// truncated is 0 if all entries have all their values. Otherwise none lacks a value from this revision on.
	truncated uint64
}

// pastOf returns the bounds of an entry with so many earlier values, of which oldest is the last.
func pastOf(now, oldest *Value, earlier int) pastBounds {
	switch {
	case oldest.Version+uint64(earlier) != now.Version: // leased values were dropped in between
		return pastBounds{truncated: now.Revision}
	case oldest.Version != 1:
		return pastBounds{truncated: oldest.Revision}
	}
	return pastBounds{created: oldest.Revision}
}

// past returns the bounds of one entry.
func (e *Entry) past() pastBounds {
	if n := len(e.Earlier); n > 0 {
		return pastOf(e.Now, e.Earlier[n-1], n)
	}
	return pastOf(e.Now, e.Now, 0)
}

// packedPast returns the bounds of a packed entry. d must be behind its newest value, which is now.
func packedPast(d *codec.Decoder, now *Value) pastBounds {
	oldest, earlier := *now, 0
	for ; d.More(); earlier++ {
		oldest = unpackValue(d, nil)
	}
	return pastOf(now, &oldest, earlier)
}

func (p *pastBounds) add(more pastBounds) {
	p.truncated = max(p.truncated, more.truncated)
	if p.created == 0 {
		p.created = more.created
	} else if more.created != 0 {
		p.created = min(p.created, more.created)
	}
}

// replace adds one entry and removes another. Either may be zero. It returns false if the bounds are then unknown.
func (p *pastBounds) replace(removed, added pastBounds) bool {
	p.add(added)
	switch {
	case removed == added, removed == pastBounds{}:
		return true
	case removed.created != 0:
		return p.created < removed.created
	}
	return removed.truncated < p.truncated
}

// beginsAfter reports whether no key has had a value up to revision.
func (p pastBounds) beginsAfter(revision uint64) bool {
	return p.truncated == 0 && p.created > revision
}
