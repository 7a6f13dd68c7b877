package format1

import (
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/fsm/codec"
)

// The fields of each kind of record, in order. Fields that today's store lacks are read and dropped.
// No decoder of package fsm is used, because those follow later formats.

// Limits of the release.
const (
	maxLost   = 64
	maxIssues = 8
	maxTxnOps = 128
	maxEvents = 10_000
)

// kindPurge is the one operation that today's store lacks.
const kindPurge = 10

// kinds has today's number for each operation. A purge shows as a require, because that is what
// remains of it.
var kinds = map[byte]fsm.Kind{
	1: fsm.KindPut, 2: fsm.KindDelete, 3: fsm.KindTxn, 4: fsm.KindAcquire, 5: fsm.KindRenew,
	6: fsm.KindRelease, 7: fsm.KindWithdraw, 8: fsm.KindRevoke, 9: fsm.KindRequire,
	kindPurge: fsm.KindRequire, 11: fsm.KindSeal, 12: fsm.KindTick, 13: fsm.KindConfigure,
	14: fsm.KindSetMember, 15: fsm.KindRemoveMember, 16: fsm.KindFoundCluster, 17: fsm.KindCheck,
	18: fsm.KindStage, 19: fsm.KindUnstage, 20: fsm.KindRestore, 21: fsm.KindAudit, 22: fsm.KindTouch,
}

func decodeHeader(d *codec.Decoder) fsm.Header {
	h := fsm.Header{
		Index: d.Uint(), ClockMs: d.Int(), Revision: d.Uint(), Token: d.Uint(),
		Floor: d.Uint(), FloorSet: decodeEnforcement(d), Epoch: d.Uint(), Horizon: d.Uint(),
		ClusterID: d.String(maxText), EventSeq: d.Uint(), Settings: fsm.DefaultSettings(),
	}
	s := &h.Settings
	s.RequestRetentionMs, s.MaxRequests, s.History, s.MaxValue = d.Int(), d.Int(), d.Int(), d.Int()
	d.Bool() // whether foreign tokens are accepted
	for range d.Count(maxLost) {
		h.Lost = append(h.Lost, fsm.Span{First: d.Uint(), Last: d.Uint()})
	}
	h.Compacted = d.Uint()
	_, _, _, _ = d.Sum(), d.Uint(), d.Uint(), d.Sum() // for audits by the old rules
	return h
}

func decodeEnforcement(d *codec.Decoder) *fsm.Enforcement {
	if !d.Bool() {
		return nil
	}
	e := &fsm.Enforcement{
		Resource: d.String(maxText), Token: d.Uint(), Holder: d.String(maxText),
		RequestID: d.String(maxText), Revision: d.Uint(),
	}
	d.Int() // cluster clock
	e.WallMs, e.Cause = d.Int(), fsm.Cause(d.Byte())
	const causePurge = 6
	switch e.Cause {
	case fsm.CauseIssue, fsm.CauseDisplace:
		e.RequestID = "" // whoever sends that acquire again gets its lease
	case causePurge:
		e.Cause = fsm.CauseRevoke
	}
	return e
}

func decodeEntry(d *codec.Decoder, shared map[fsm.Attributes]*fsm.Attributes) *fsm.Entry {
	e := fsm.NewEntry(d.String(maxText), d.Uint(), decodeValue(d, shared))
	for range d.Count(maxText) {
		e.Earlier = append(e.Earlier, new(decodeValue(d, shared)))
	}
	return e
}

func decodeValue(d *codec.Decoder, shared map[fsm.Attributes]*fsm.Attributes) (v fsm.Value) {
	var a fsm.Attributes
	v.Data, a.ContentType, a.Deleted = d.Blob(maxRecord), d.String(maxText), d.Bool()
	v.Version, v.Revision, v.Token, v.RequestID = d.Uint(), d.Uint(), d.Uint(), d.String(maxText)
	a.Holder, a.Author, a.Reason, v.WallMs = d.String(maxText), d.String(maxText), d.String(maxText), d.Int()
	if v.Attributes = shared[a]; v.Attributes == nil {
		v.Attributes = new(a)
		shared[a] = v.Attributes
	}
	return v
}

// fence is a fence with what only format 1 says about it.
type fence struct {
	fsm.Fence
	foreign  bool // its tokens came from another issuer
	required bool
}

func decodeFence(d *codec.Decoder) *fence {
	f := &fence{}
	f.Resource, f.MaxToken, f.Issued = d.String(maxText), d.Uint(), d.Uint()
	f.foreign, f.required, f.IssuedUnder, f.Enforced = d.Bool(), d.Bool(), d.Uint(), decodeEnforcement(d)
	for range d.Count(maxIssues) {
		f.Tokens = append(f.Tokens, fsm.IssuedToken{Token: d.Uint(), Holder: d.String(maxText), Released: d.Bool()})
	}
	if d.Bool() {
		f.Sequence = &fsm.Sequence{
			Token: d.Uint(), Number: d.Uint(), Fingerprint: d.Sum(), Key: d.String(maxText),
			Revision: d.Uint(), Version: d.Uint(), Created: d.Bool(),
		}
	}
	if d.Bool() {
		f.Lock = &fsm.Lock{
			Holder: d.String(maxText), LeaseID: d.String(maxText), RequestID: d.String(maxText),
			Token: d.Uint(), Mode: fsm.Mode(d.Byte()), TTLMs: d.Int(), DeadlineMs: d.Int(), GrantedMs: d.Int(),
			WallMs: d.Int(), RenewID: d.String(maxText), RenewTTLMs: d.Int(), RenewDeadlineMs: d.Int(),
		}
	}
	return f
}

// absent is what a purge left on a prefix: keys under it need a token, and lower ones are refused.
type absent struct {
	prefix string
	floor  uint64
	by     *fsm.Enforcement
}

func decodeAbsent(d *codec.Decoder) absent {
	return absent{prefix: d.String(maxText), floor: d.Uint(), by: decodeEnforcement(d)}
}

// request is a request record with what only format 1 says about it.
type request struct {
	fsm.Record
	purge bool
	grant *grant // nil unless it is an acquire
}

// grant has the terms on which an acquire got its lock.
type grant struct {
	leaseID    string
	ttlMs      int64
	mode       fsm.Mode
	continuity bool
}

func decodeRequest(d *codec.Decoder) *request {
	key, op := d.String(maxText), d.Byte()
	r := &request{purge: op == kindPurge, Record: fsm.Record{
		Key: key, Op: kinds[op], Verdict: fsm.Verdict(d.Byte()), Created: d.Bool(),
		Fingerprint: d.Sum(), Revision: d.Uint(), Version: d.Uint(), Token: d.Uint(), AtMs: d.Int(),
	}}
	if !d.Bool() {
		return r
	}
	g, m := grant{}, &fsm.RecordMore{}
	g.leaseID, m.Holder, g.ttlMs = d.String(maxText), d.String(maxText), d.Int()
	d.Int() // deadline
	g.mode, g.continuity = fsm.Mode(d.Byte()), d.Bool()
	m.Key, m.Current, m.FailedOp, m.Versions = d.String(maxText), d.Uint(), d.Int(), decodeVersions(d)
	_, _ = d.Uint(), d.Bool() // how much a purge dropped
	if r.More = m; r.Op == fsm.KindAcquire {
		r.grant = &g
	}
	return r
}

func decodeVersions(d *codec.Decoder) (versions []uint64) {
	for range d.Count(maxTxnOps) {
		versions = append(versions, d.Uint())
	}
	return versions
}

func decodeEvent(d *codec.Decoder) *fsm.Event {
	e := &fsm.Event{Seq: d.Uint(), Index: d.Uint(), Decision: &fsm.Decision{
		Op: kinds[d.Byte()], Outcome: fsm.Outcome(d.Byte()), Code: fsm.Code(d.String(maxText)),
		Resource: d.String(maxText), Key: d.String(maxText), RequestID: d.String(maxText), Fingerprint: d.Sum(),
		Revision: d.Uint(), ClockMs: d.Int(), WallMs: d.Int(), Version: d.Uint(), Created: d.Bool(),
		Versions: decodeVersions(d), FailedOp: d.Int(), Token: d.Uint(), MaxToken: d.Uint(), Issued: d.Uint(),
		EnforcedBy: decodeEnforcement(d),
	}}
	x := e.Decision
	if d.Bool() {
		x.Applied = &fsm.Applied{Revision: d.Uint(), Version: d.Uint(), Token: d.Uint()}
	}
	x.Holder = d.String(maxText)
	d.View(maxText) // lease ID
	x.TTLMs, x.DeadlineMs, x.RemainingMs = d.Int(), d.Int(), d.Int()
	x.Mode, x.Continuity, x.Ahead = fsm.Mode(d.Byte()), d.Bool(), d.Int()
	x.Current, x.Expected, x.Horizon, x.Limit, x.Bound = d.Uint(), d.Uint(), d.Uint(), d.String(maxText), d.Int()
	_, _ = d.Uint(), d.Bool() // how much a purge dropped
	if d.Bool() {
		x.Restored = &fsm.Restoration{
			ImageCluster: d.String(maxText), ImageEpoch: d.Uint(), ImageRevision: d.Uint(), ImageToken: d.Uint(),
			Epoch: d.Uint(), EpochBefore: d.Uint(), Above: d.Uint(), RevisionBefore: d.Uint(), TokenBefore: d.Uint(),
			Floor: d.Uint(), FloorBefore: d.Uint(),
			Added: d.Uint(), Changed: d.Uint(), Removed: d.Uint(), Locks: d.Uint(), Waiters: d.Uint(),
		}
	}
	x.Author, x.Reason = d.String(maxText), d.String(maxText)
	return e
}
