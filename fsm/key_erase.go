package fsm

import "github.com/fencekv/fencekv/fsm/codec"

// Erase drops all earlier values of a key, even retained ones. Its current value or tombstone stays.
type Erase struct{ Key string }

// Kind returns KindErase.
func (*Erase) Kind() Kind { return KindErase }

func (op *Erase) traits() traits { return byClient(Level2, op.Key) }

func (op *Erase) needs(_ *Request, to []Need) []Need { return append(to, Need{RightAdmin, op.Key}) }

func (op *Erase) validate() error {
	if problem := KeyProblem(op.Key); problem != "" {
		return invalid("key", "%s", problem)
	}
	return nil
}

func (op *Erase) encode(e *codec.Encoder) { e.String(op.Key) }

func (op *Erase) decode(d *codec.Decoder) { *op = Erase{Key: d.String(maxBlob)} }

func (op *Erase) fingerprint(e *codec.Encoder) { op.encode(e) }

// apply also succeeds for a key that may have been forgotten, or replaced by a restore, because its values
// may still be on the disks.
//
// Decision.Current is the revision of the value that stays, or of the erasure if there is none.
func (op *Erase) apply(b *Batch) Decision {
	if known := b.answerFromRecord(); known != nil {
		return *known
	}
	if refusal := b.checkNumbersLeft(); refusal != nil {
		return *refusal
	}
	if b.s.Entry(op.Key) == nil && b.s.Forgotten(op.Key).Revision == 0 && len(b.s.lost) == 0 {
		refusal := b.refuse(KeyNotFound)
		refusal.Key = op.Key
		return b.recordRefusal(refusal)
	}
	d := Decision{Op: KindErase, Outcome: OutcomeApplied, Code: Erased, Resource: op.Key, Revision: b.nextRevision()}
	d.Current = d.Revision
	b.s.dropRetained(op.Key)
	if e := b.s.Entry(op.Key); e != nil {
		b.s.setEntry(&Entry{Key: e.Key, CreateRevision: e.CreateRevision, Now: e.Now.detached(), DeletedMs: e.DeletedMs})
		d.Version, d.Current = e.Now.Version, e.Now.Revision
	}
	b.s.erasedIndex = b.s.index
	b.recordRequest(Record{Verdict: VerdictApplied, Revision: d.Revision, Version: d.Version})
	b.addRequestEvent(d)
	return d
}

// ErasedIndex returns the Raft index of the newest Erase, or 0. Older states, snapshots and log entries may
// contain values that must not be kept.
func (s *State) ErasedIndex() uint64 { return s.erasedIndex }
