package fsm

// A dry run knows neither the request IDs nor the reason of an undo. These are generous lengths.
const (
	usualRequestIDBytes = 64
	undoReasonBytes     = 96
)

// RefusesUndo returns the refusal by a quota or the size of the store if op and its undo don't both fit,
// or nil. Under a retention, an undo frees nothing and adds the old values again. It writes back the keys
// under op.Resource, and repeats the other operations. Validate must have accepted the command.
func (s *State) RefusesUndo(r Request, op *Txn) *Decision {
	b := &Batch{draft: draft{s: s}, cmd: &Command{Request: r, Op: op}} // the checks only read s
	b.caller, _, _ = s.checkNeeds(b.cmd.who(), nil)
	var owner tokenOwner
	if len(op.Tokens) > 0 {
		owner = b.findToken(op.Tokens[0]).owner
	}
	var entries []*Entry
	for _, one := range op.Ops {
		if one.Kind() != KindCheck {
			entries = append(entries, s.afterUndo(op.Resource, b.nextEntry(one, owner)))
		}
	}
	refusal := b.checkGrowth(0, entries...)
	if refusal != nil {
		refusal.Op, refusal.Resource, refusal.ClockMs = KindTxn, op.Resource, s.clockMs
	}
	return refusal
}

// afterUndo returns an entry that adds as much to s as written and its undo do together.
func (s *State) afterUndo(resource string, written *Entry) *Entry {
	key, old := written.Key, s.Entry(written.Key)
	a, size := *written.Now.Attributes, int64(len(written.Now.Data))
	switch {
	case !Covers(resource, key):
	case old == nil:
		a.Deleted, a.ContentType, size = true, "", 0
	default:
		a.Deleted, a.ContentType, size = old.Now.Deleted, old.Now.ContentType, int64(len(old.Now.Data))
	}
	a.Reason = ""
	size += usualRequestIDBytes + undoReasonBytes
	if s.retains(written) {
		size += usualRequestIDBytes + retainedSize(key, written.Now)
		if written.Now.Deleted && old != nil { // its earlier values take more space when they are retained
			for _, v := range old.Earlier {
				size += retainedSize(key, v) - v.size()
			}
		}
	}
	return old.successor(key, Value{Attributes: &a, Data: make([]byte, size)}, s.settings.History)
}
