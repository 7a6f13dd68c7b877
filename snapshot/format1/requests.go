package format1

import (
	"strings"

	"github.com/fencekv/fencekv/fsm"
)

// convertRequests gives request records, locks and sequences today's fingerprints, so that a resend
// gets its first answer. Those of most writes are the same in both formats.
//
// Some requests can't be rebuilt from what the store remembers, such as a transaction with a check.
// They keep their record. So a resend is refused as a mismatch, and does not run again.
func (s *Store) convertRequests() {
	acquires := map[uint64]*request{} // by token
	recorded := map[string]bool{}
	for _, r := range s.requests {
		recorded[r.Key] = true
	}
	for _, r := range s.requests {
		switch scope := r.Scope(); {
		case r.purge:
			r.Fingerprint = [32]byte{} // it is today's fingerprint of a require
		case r.grant != nil:
			acquires[r.Token] = r
			r.Fingerprint = acquireFingerprint(scope, r.More.Holder, r.grant)
		case r.Op == fsm.KindRelease && acquires[r.Token] != nil:
			r.Fingerprint = fingerprint(&fsm.Release{Resource: scope, LeaseID: acquires[r.Token].grant.leaseID})
		case r.Op == fsm.KindRevoke:
			r.Fingerprint = fingerprint(&fsm.Revoke{Resource: scope})
		case r.Op == fsm.KindRequire:
			r.Fingerprint = fingerprint(&fsm.Require{Resource: scope})
		case r.Op == fsm.KindTouch:
			r.Fingerprint = fingerprint(&fsm.Touch{Resource: scope})
		case r.Op == fsm.KindPut && strings.HasPrefix(scope, pointsPrefix):
			r.convertReport(recorded)
		case r.Op == fsm.KindPut:
			r.Fingerprint = s.putFingerprint(scope, r.Revision, r.Fingerprint)
		}
	}
	for _, f := range s.fences {
		if q := f.Sequence; q != nil {
			q.Fingerprint = s.putFingerprint(q.Key, q.Revision, q.Fingerprint)
		}
		if f.Lock != nil {
			s.completeLock(f, acquires[f.Lock.Token])
		}
	}
}

// convertReport moves the record of a report to its resource, unless the ID is taken there.
func (r *request) convertReport(recorded map[string]bool) {
	report := parseReport(r.Scope(), r.Token)
	if report == nil {
		return
	}
	if key := report.Resource + "\x00" + r.RequestID(); !recorded[key] {
		recorded[key] = true
		r.Key, r.Op, r.Version, r.Fingerprint = key, fsm.KindReport, 0, fingerprint(report)
	}
}

// completeLock adds what a lock needs to serve as the record of its acquire. That record is nil if
// the lease has outlived it.
func (s *Store) completeLock(f *fence, acquire *request) {
	l := f.Lock
	if acquire != nil {
		l.Fingerprint, l.Revision, l.Continuity = acquire.Fingerprint, acquire.Revision, acquire.grant.continuity
		return
	}
	l.Fingerprint = acquireFingerprint(f.Resource, l.Holder, &grant{ttlMs: l.TTLMs, mode: l.Mode})
	l.Revision = s.Header.Horizon // the grant was no later
	if by := f.Enforced; by != nil && by.Cause == fsm.CauseIssue && by.Token == l.Token {
		l.Revision = by.Revision
	}
}

func acquireFingerprint(resource, holder string, g *grant) [32]byte {
	if g.continuity {
		return [32]byte{} // the record lacks the token of its condition
	}
	return fingerprint(&fsm.Acquire{Resource: resource, Holder: holder, TTLMs: g.ttlMs, Mode: g.mode})
}

// putFingerprint returns today's fingerprint of the write to key at revision. It differs from the
// old one if the write had the content type of a form, as curl sends it, because nodes drop that
// type. The condition of the write is not stored, so it tries each that could have held.
func (s *Store) putFingerprint(key string, revision uint64, old [32]byte) [32]byte {
	e := s.entries[key]
	if e == nil {
		return old
	}
	v, kept := e.At(revision)
	if !kept || !isForm(v.ContentType) {
		return old
	}
	conditions := []fsm.Condition{{}, {Absent: true}, {Exists: true}}
	if before, kept := e.At(revision - 1); kept {
		conditions = append(conditions, fsm.Condition{Revision: before.Revision})
	}
	for _, c := range conditions {
		put := &fsm.Put{Key: key, Value: v.Data, ContentType: v.ContentType, If: c}
		if fingerprint(put) == old {
			put.ContentType = ""
			return fingerprint(put)
		}
	}
	return old
}

func isForm(contentType string) bool {
	media, _, _ := strings.Cut(contentType, ";")
	return strings.EqualFold(strings.TrimSpace(media), "application/x-www-form-urlencoded")
}

func fingerprint(op fsm.Op) [32]byte { return fsm.NewCommand(fsm.Request{}, op).Request.Fingerprint }
