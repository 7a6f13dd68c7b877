package fsm

import (
	"crypto/sha256"
	"hash/crc32"

	"github.com/fencekv/fencekv/fsm/codec"
)

// From Level8 on, State.Sum covers the contents of the store, in two ways:
//
//  1. Each command adds the values that it has stored, with all their attributes.
//  2. Each Audit adds everything that the store has under the next range of names, and starts over after the
//     last one. That finds what no command shows: a difference from before Level8, a wrong history, and a
//     snapshot or an image that one node has read differently.
//
// The encoders in this file are rules of the log. A field of a later level may only be added from that level on.

// The most that one Audit reads. BenchmarkLongestEntry says how long that takes.
const (
	auditedNames = 2_000   // of each table
	auditedBytes = 2 << 20 // of values, by their size in the store
)

// AuditFrom returns the name with which the next Audit continues. It is empty if that one starts over.
func (s *State) AuditFrom() string { return s.auditFrom }

// SetAuditFrom sets State.AuditFrom.
func (b *Builder) SetAuditFrom(name string) { b.s.auditFrom = name }

// addContentsToSum adds the next range of names to the sum.
func (s *State) addContentsToSum() {
	e := new(codec.Encoder)
	e.Sum(s.sum)
	s.sumHeader(e)

	all := under("")
	r := s.entries.shorten(stretch{s.auditFrom, all.to}, auditedNames)
	r = shorten(r, s.deleted, auditedNames)
	r = shorten(r, s.fences, auditedNames)
	r = shorten(r, s.lifetimes, auditedNames)
	r = shorten(r, s.queueLengths.counts, auditedNames)
	r.to = s.sumKeys(e, r)
	s.sumHistoryRules(e, r)
	s.sumLocks(e, r)

	s.sum, s.auditFrom = sha256.Sum256(e.Bytes), r.to
	if r.to == all.to {
		s.auditFrom = ""
	}
}

// sumHeader appends what has no name, unless each command adds it.
func (s *State) sumHeader(e *codec.Encoder) {
	e.String(s.clusterID)
	e.Uint(s.epoch)
	EncodeEnforcement(e, s.floorSet)
	EncodeSettings(e, s.settings)
	for _, span := range s.lost {
		e.Uint(span.First)
		e.Uint(span.Last)
	}
	for m := range s.Members() {
		EncodeMember(e, m)
	}
}

// sumKeys appends the keys in r with their history, as far as auditedBytes allow. It returns where it has stopped.
func (s *State) sumKeys(e *codec.Encoder, r stretch) string {
	var read int64
	if first := s.Entry(r.from); first != nil { // a scan begins after it
		read = s.sumEntry(e, first)
	}
	for entry := range s.ScanEntries("", r.from) {
		if entry.Key >= r.to {
			break
		}
		if read >= auditedBytes {
			return entry.Key
		}
		read += s.sumEntry(e, entry)
	}
	return r.to
}

// sumEntry appends a key and its values, and returns the size of those. A retention can keep any number of them, so
// it leaves out the oldest ones beyond auditedBytes.
func (s *State) sumEntry(e *codec.Encoder, entry *Entry) (read int64) {
	e.String(entry.Key)
	e.Uint(entry.CreateRevision)
	e.Int(entry.DeletedMs)
	for v := range s.Values(entry) {
		sumValue(e, v)
		if read += v.size(); read >= auditedBytes {
			break
		}
	}
	return read
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// sumValue appends all fields of v. A checksum stands for its data, because the sum must find accidents and not
// forgeries, and SHA-256 of large values would slow the log (BenchmarkApply).
func sumValue(e *codec.Encoder, v *Value) {
	e.Uint(uint64(len(v.Data)))
	e.Uint(uint64(crc32.Checksum(v.Data, castagnoli)))
	e.Uint(v.Version)
	e.Uint(v.Revision)
	e.Uint(v.Token)
	e.String(v.RequestID)
	e.Int(v.WallMs)
	e.String(v.ContentType)
	e.String(v.Kind)
	e.Bool(v.Deleted)
	e.Bool(v.Leased)
	e.Bool(v.NoPast)
	e.Bool(v.HasSpare)
	e.Byte(byte(v.Origin))
	e.Uint(v.PartOf)
	e.String(v.Holder)
	e.String(v.Author)
	e.String(v.Reason)
	e.String(string(v.Person))
}

// sumHistoryRules appends the policies in r, and what the store has forgotten there.
func (s *State) sumHistoryRules(e *codec.Encoder, r stretch) {
	for prefix, p := range within(s.policies, r) {
		e.String(prefix)
		e.Int(p.RetentionMs)
		e.Int(p.MaxBytes)
		e.Int(p.MaxKeys)
		sumMoment(e, p.Forgotten)
	}
	for _, table := range []forgettings{s.forgettings, s.leasedForgettings} {
		for folder, f := range within(table.sortedMap, r) {
			e.String(folder)
			sumMoment(e, f.Direct)
			sumMoment(e, f.Deep)
		}
	}
}

func sumMoment(e *codec.Encoder, m Moment) {
	e.Uint(m.Revision)
	e.Int(m.WallMs)
}

// sumLocks appends the fences, marks, lifetimes and queues in r.
func (s *State) sumLocks(e *codec.Encoder, r stretch) {
	for _, stored := range within(s.fences, r) {
		sumFence(e, s.withLease(stored, nil))
	}
	for resource := range within(s.required, r) {
		e.String(resource)
	}
	for key, l := range within(s.lifetimes, r) {
		e.String(key)
		sumToken(e, l.IssuedToken)
		e.String(l.LeaseID)
		e.Int(l.TTLMs)
		e.Int(l.DeadlineMs)
		sumSequence(e, l.Sequence)
	}
	for resource := range within(s.queueLengths.counts, r) {
		for w := range s.Queue(resource) {
			e.String(w.Resource)
			e.Uint(w.Order)
			e.String(w.Holder)
			e.String(w.Principal)
			e.Int(w.DeadlineMs)
		}
	}
}

func sumFence(e *codec.Encoder, f *Fence) {
	e.String(f.Resource)
	e.Uint(f.MaxToken)
	e.Uint(f.Issued)
	e.Uint(f.IssuedUnder)
	e.Int(f.KeptUntilMs)
	EncodeEnforcement(e, f.Enforced)
	for _, issued := range f.Tokens {
		sumToken(e, issued)
	}
	for _, p := range f.Points {
		e.String(p.Name)
		e.Uint(p.Token)
		sumMoment(e, Moment{p.Revision, p.WallMs})
	}
	sumSequence(e, f.Sequence)
	if l := f.Lock; l != nil {
		e.String(l.Holder)
		e.String(l.LeaseID)
		e.Uint(l.Token)
		e.Byte(byte(l.Mode))
		e.Bool(l.Continuity)
		e.Int(l.TTLMs)
		e.Int(l.DeadlineMs)
		e.Int(l.GrantedMs)
		sumMoment(e, Moment{l.Revision, l.WallMs})
	}
}

func sumToken(e *codec.Encoder, issued IssuedToken) {
	e.Uint(issued.Token)
	e.String(issued.Holder)
	e.Bool(issued.Released)
	e.Int(issued.EndMs)
	e.String(issued.Principal)
	EncodeStrings(e, issued.Delegates)
}

// sumSequence appends nothing for nil.
func sumSequence(e *codec.Encoder, last *Sequence) {
	if last != nil {
		e.Uint(last.Token)
		e.Uint(last.Number)
		e.Uint(last.Revision)
	}
}
