package fsm

import (
	"crypto/sha256"

	"github.com/fencekv/fencekv/fsm/codec"
)

// AuditedSum is the sum that this replica had at an audit.
type AuditedSum struct {
	From  uint64   // index of the audit before, 0 for the first
	Index uint64   // of the audit's own entry; 0 before the first
	Sum   [32]byte // over all decisions before that entry, and from Level8 on over the contents that it has read
}

// Sum returns a sum over all decisions so far. Replicas with the same log have the same sum.
// Otherwise one of them applied an entry differently.
func (s *State) Sum() [32]byte { return s.sum }

// LastAudit returns the sum at the newest audit.
func (s *State) LastAudit() AuditedSum { return s.audited }

// addToSum adds a decision to the sum. It covers only what the rules define: the entry, its
// changes, and how much the store holds. How a build words or encodes a decision is left out,
// because the first node to be upgraded would otherwise seem to differ from the others.
func (b *Batch) addToSum(d *Decision) {
	e := &codec.Encoder{Bytes: b.buffer[:0]}
	e.Sum(b.s.sum)
	e.Uint(b.s.index)
	e.Sum(d.Fingerprint)
	e.Byte(byte(d.Outcome))
	for _, c := range b.changes[b.summed:] {
		e.String(c.Key)
		e.Uint(c.Value.Revision)
		e.Uint(c.Value.Version)
		e.Uint(c.Value.Token)
		if b.s.level >= Level8 {
			sumValue(e, c.Value)
		}
	}
	b.summed = len(b.changes)
	e.Int(b.s.clockMs)
	for _, n := range [...]uint64{b.s.revision, b.s.token, b.s.floor, b.s.horizon, b.s.compacted, b.s.accessRevision} {
		e.Uint(n)
	}
	for _, n := range [...]int{
		b.s.entries.Len(), b.s.deleted.Len(), b.s.fences.Len(), b.s.required.Len(),
		b.s.lasting.byAge.len(), b.s.waiters.Len(), b.s.locked.Len(),
		b.s.principals.Len(), b.s.credentials.Len(),
	} {
		e.Uint(uint64(n))
	}
	e.Bool(b.s.accessOn)
	if b.s.accessRevision != b.accessRevision {
		b.s.encodeAccessTable(e)
	}
	if b.s.level >= Level2 {
		e.Uint(b.s.level)
		e.Uint(uint64(b.s.absences.Len()))
		e.Uint(uint64(b.s.policies.Len()))
		e.Int(b.s.retainedBytes)
	}
	if b.s.level >= Level3 {
		e.Uint(uint64(b.s.lifetimes.Len()))
	}
	if b.s.level >= Level4 {
		e.Int(b.s.brief.total.count)
		e.Uint(uint64(b.s.gaps.Len()))
	}
	if b.s.level >= Level5 {
		e.Int(b.s.recordUse().short)
	}
	if b.s.level >= Level6 {
		e.Int(b.s.hashes.Len())
		e.Int(b.s.windows.newest())
	}
	if b.s.level >= Level7 {
		e.Uint(b.s.first)
	}
	if b.s.level >= Level8 {
		e.Int(b.s.entryBytes + b.s.deletedBytes) // it shows how much history a write has kept
		e.Uint(b.s.eventSeq)
	}
	if len(*b.s.issuers) > 0 {
		e.Uint(uint64(b.s.logins.Len()))
	}
	if people := b.s.people.Len(); people > 0 {
		e.Uint(uint64(people))
	}
	for _, sweep := range b.s.sweeps {
		e.Byte(byte(sweep.Task))
		e.String(sweep.From)
	}
	b.s.sum = sha256.Sum256(e.Bytes)
	b.buffer = e.Bytes
}

// encodeAccessTable appends all principals, credentials and issuers.
func (t *accessTable) encodeAccessTable(e *codec.Encoder) {
	for p := range t.Principals() {
		EncodePrincipal(e, p)
	}
	for _, revision := range t.Creations() {
		e.Uint(revision)
	}
	for c := range t.Credentials() {
		EncodeCredential(e, c)
	}
	for i := range t.Issuers() {
		EncodeIssuer(e, i)
		if i.MaxTTLMs != 0 {
			e.Int(i.MaxTTLMs)
		}
		if i.SignOn != nil {
			EncodeSignOn(e, i)
		}
	}
}

// Audit makes every replica compare itself with the others.
type Audit struct {
	Index uint64   // of the last audit; 0 to compare nothing
	Sum   [32]byte // State.Sum of most replicas at that audit
}

// Kind returns KindAudit.
func (*Audit) Kind() Kind { return KindAudit }

func (*Audit) traits() traits { return byCluster(Level1) }

func (*Audit) needs(_ *Request, to []Need) []Need { return to }

func (*Audit) validate() error { return nil }

func (op *Audit) encode(e *codec.Encoder) {
	e.Uint(op.Index)
	e.Sum(op.Sum)
}

func (op *Audit) decode(d *codec.Decoder) { *op = Audit{Index: d.Uint(), Sum: d.Sum()} }

func (*Audit) fingerprint(e *codec.Encoder) { e.String("") }

// apply compares this replica's sum at the last audit with the one that most replicas had, and
// notes the sum of today for the next audit. If this replica differs, the decision tells its own
// node, which then stops. No client sees it.
func (op *Audit) apply(b *Batch) Decision {
	last := b.s.audited
	if op.Index != 0 && op.Index == last.Index && op.Sum != last.Sum {
		return b.applied(Differs)
	}
	if b.s.level >= Level8 {
		b.s.addContentsToSum()
	}
	b.s.audited = AuditedSum{From: last.Index, Index: b.s.index, Sum: b.s.sum}
	return b.applied(Agrees)
}
