package fsm

import (
	"iter"

	"github.com/fencekv/fencekv/internal/state/shortrecord"
)

// From Level5 on, a busy store keeps the records of simple writes in a short form. They stay as long as whole
// records, and give the same answers. But they can't be listed by scope and ID.

// shortPerWhole is how many short records count as one towards Settings.MaxRequests.
const shortPerWhole = 16

// A store is busy once its records have reached both of these. Only tests change them.
var (
	busyCount int64 = 256
	busyLoad  int64 = fullLoad / 64
)

// HasShortRecords reports whether a success of this kind may leave a short record.
func (k Kind) HasShortRecords() bool { return k == KindPut || k == KindDelete || k == KindTouch }

// HashKey returns the key for the hashes of short records. It is zero before the first one.
func (t *recordTable) HashKey() shortrecord.Key { return t.hashKey }

// ShortRecords yields the brief or the lasting short records, the oldest first. Each is valid until the next one.
func (t *recordTable) ShortRecords(brief bool) iter.Seq[*shortrecord.Record] {
	return t.list(brief).short.All()
}

// ShortWriters yields the writers of ShortRecords, in order of principal.
func (t *recordTable) ShortWriters(brief bool) iter.Seq[shortrecord.Writer] {
	return withPrefix(t.list(brief).short.writers, "", "")
}

// SetHashKey sets State.HashKey.
func (b *Builder) SetHashKey(key shortrecord.Key) { b.s.hashKey = key }

// AddShortWriter adds one of State.ShortWriters.
func (b *Builder) AddShortWriter(brief bool, w shortrecord.Writer) {
	b.s.list(brief).short.putWriter(w)
}

// AddShortRecord adds a copy of one of State.ShortRecords, after its writer and all older ones.
func (b *Builder) AddShortRecord(brief bool, r *shortrecord.Record) {
	l := b.s.list(brief)
	l.short.Load(r)
	l.charge(l.short.principalOf(r), shortUse(1))
}

// staysShort reports whether a new record gets the short form.
func (s *State) staysShort(r *Record) bool {
	use := s.recordUse()
	return s.level >= Level5 && r.Op.HasShortRecords() && r.Verdict == VerdictApplied && r.More == nil &&
		use.count >= busyCount && use.load(&s.settings) >= busyLoad
}

// chooseHashKey takes the key for the first hash from the sum. All replicas have that, and no caller can choose it.
func (s *State) chooseHashKey() {
	if s.hashKey == (shortrecord.Key{}) {
		s.hashKey = shortrecord.Key(s.sum[:])
	}
}

// addShortRecord adds the record of the command's request.
func (b *Batch) addShortRecord(r *Record) {
	b.s.chooseHashKey()
	l := b.s.list(b.s.staysBriefly(r))
	b.s.giveWindow(l, r.Revision, shortUse(1))
	l.short.Push(&shortrecord.Record{
		Hash: b.hash.get(&b.s.hashKey, r.Key), Fingerprint: shortrecord.Fingerprint(r.Fingerprint[:]),
		Op: uint8(r.Op), Created: r.Created, Writer: l.short.noteWrite(r.Principal, r.Scope()),
		Revision: r.Revision, Version: r.Version, Token: r.Token, AtMs: r.AtMs,
	})
	l.charge(r.Principal, shortUse(1))
}

// lazyHash is the hash of one request. It is calculated at most once, and only if short records or hashes
// need it.
type lazyHash struct {
	value shortrecord.Hash
	known bool
}

func (h *lazyHash) get(key *shortrecord.Key, recordKey string) shortrecord.Hash {
	if !h.known {
		h.value, h.known = key.Hash(recordKey), true
	}
	return h.value
}

// shortened returns a fingerprint as a short record gives it back.
func shortened(fingerprint [32]byte) [32]byte {
	clear(fingerprint[len(shortrecord.Fingerprint{}):])
	return fingerprint
}

// shortList has the short records of a recordList, and their writers.
type shortList struct {
	shortrecord.Queue
	writers    sortedMap[string, shortrecord.Writer] // by principal
	principals sortedMap[uint64, string]             // by number
}

func newShortList() shortList {
	return shortList{writers: newSortedMap[string, shortrecord.Writer](), principals: newSortedMap[uint64, string]()}
}

func (l *shortList) copy() shortList {
	return shortList{l.Queue, l.writers.Copy(), l.principals.Copy()}
}

// find returns the record with a Record.Key and its hash, or nil.
func (l *shortList) find(key string, hash shortrecord.Hash) *Record {
	short, found := l.Find(hash)
	if !found {
		return nil
	}
	r := &Record{
		Key: key, Op: Kind(short.Op), Verdict: VerdictApplied, Created: short.Created, Principal: l.principalOf(&short),
		Revision: short.Revision, Version: short.Version, Token: short.Token, AtMs: short.AtMs,
	}
	copy(r.Fingerprint[:], short.Fingerprint[:])
	return r
}

func (l *shortList) principalOf(r *shortrecord.Record) string {
	principal, _ := l.principals.Get(r.Writer)
	return principal
}

// noteWrite widens the range of a principal's scopes, and returns its number.
func (l *shortList) noteWrite(principal, scope string) uint64 {
	w, found := l.writers.Get(principal)
	switch {
	case !found:
		w = shortrecord.Writer{Principal: principal, Number: l.freeNumber(), First: scope, Last: scope}
		l.putWriter(w)
	case scope < w.First || scope > w.Last:
		w.First, w.Last = min(w.First, scope), max(w.Last, scope)
		l.writers.Set(principal, w)
	}
	return w.Number
}

// freeNumber returns a small number that no writer has.
func (l *shortList) freeNumber() uint64 {
	for number := uint64(l.principals.Len()); ; number++ {
		if _, taken := l.principals.Get(number); !taken {
			return number
		}
	}
}

func (l *shortList) putWriter(w shortrecord.Writer) {
	l.writers.Set(w.Principal, w)
	l.principals.Set(w.Number, w.Principal)
}

func (l *shortList) removeWriter(w shortrecord.Writer) {
	l.writers.Delete(w.Principal)
	l.principals.Delete(w.Number)
}
