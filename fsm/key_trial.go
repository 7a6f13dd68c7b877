package fsm

// Trial is the dry run of a change in several transactions. It has what the parts so far would add to the
// store, so that limits apply to their sum.
type Trial struct {
	ExtraBytes int // of each value, for what a dry run doesn't know: the request ID, and the holder without a token

	StoreBytes int64
	Quotas     map[string]Usage // by the prefix of the policy

	undone string // the resource whose entries stand for an undo, see RefusesUndo
}

// add counts the entries that a part would write to s.
func (t *Trial) add(s *State, entries []*Entry) {
	for _, e := range entries {
		more := s.growthBy(e)
		t.StoreBytes += more.Bytes + more.SpareBytes
	}
	if t.Quotas == nil {
		t.Quotas = map[string]Usage{}
	}
	_, growth := s.quotaGrowth(entries)
	for prefix, more := range growth {
		t.Quotas[prefix] = t.Quotas[prefix].plus(more)
	}
}
