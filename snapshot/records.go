package snapshot

import (
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/fsm/codec"
)

// The fields of each kind of record, in order. An optional struct is a boolean and, if that is true,
// its fields. TestEveryField finds fields that are missing here.

func encodeHeader(e *codec.Encoder, h fsm.Header) {
	e.Uint(h.Index)
	e.Int(h.ClockMs)
	e.Uint(h.Revision)
	e.Uint(h.Token)
	e.Uint(h.Floor)
	fsm.EncodeEnforcement(e, h.FloorSet)
	e.Uint(h.Epoch)
	e.Uint(h.Horizon)
	e.String(h.ClusterID)
	e.Uint(h.EventSeq)
	fsm.EncodeSettings(e, h.Settings)
	e.Uint(uint64(len(h.Lost)))
	for _, span := range h.Lost {
		e.Uint(span.First)
		e.Uint(span.Last)
	}
	e.Uint(h.Compacted)
	e.Sum(h.Sum)
	e.Uint(h.Audit.From)
	e.Uint(h.Audit.Index)
	e.Sum(h.Audit.Sum)
	e.Bool(h.AccessControl)
	e.Uint(h.AccessRevision)
}

func decodeHeader(d *codec.Decoder) fsm.Header {
	h := fsm.Header{
		Index: d.Uint(), ClockMs: d.Int(), Revision: d.Uint(), Token: d.Uint(),
		Floor: d.Uint(), FloorSet: fsm.DecodeEnforcement(d), Epoch: d.Uint(), Horizon: d.Uint(),
		ClusterID: d.String(maxText), EventSeq: d.Uint(), Settings: fsm.DecodeSettings(d),
	}
	for range d.Count(fsm.MaxLost) {
		h.Lost = append(h.Lost, fsm.Span{First: d.Uint(), Last: d.Uint()})
	}
	h.Compacted = d.Uint()
	h.Sum = d.Sum()
	h.Audit = fsm.AuditedSum{From: d.Uint(), Index: d.Uint(), Sum: d.Sum()}
	h.AccessControl, h.AccessRevision = d.Bool(), d.Uint()
	return h
}

func encodeEntry(e *codec.Encoder, entry *fsm.Entry) {
	e.String(entry.Key)
	e.Uint(entry.CreateRevision)
	encodeValue(e, entry.Now)
	e.Uint(uint64(len(entry.Earlier)))
	for _, v := range entry.Earlier {
		encodeValue(e, v)
	}
	e.Int(entry.DeletedMs)
}

func decodeEntry(d *codec.Decoder, in *interner) *fsm.Entry {
	keyBytes, created := d.View(maxText), d.Uint()
	now, id := decodeValue(d, in)
	entry := in.borrowEntry(keyBytes, id, created, now)
	if n := d.Count(maxText); n > 0 {
		entry.Earlier = make([]*fsm.Value, 0, n)
		for range n {
			v, id := decodeValue(d, in)
			v.RequestID = string(id)
			entry.Earlier = append(entry.Earlier, &v)
		}
	}
	entry.DeletedMs = d.Int()
	if in.discard || in.isCopied(entry) {
		return entry
	}
	return in.keepEntry()
}

// The flags of a value. Only a state of level 2 has leased ones, so in format 1 this byte is a boolean.
const (
	flagDeleted = 1 << iota
	flagLeased

	// From format 3 on.
	flagNoPast
	flagKind // the kind follows; from format 5 on, an empty one says that the person and the real kind follow it

	originShift  = 4 // two bits have the fsm.Origin
	originMask   = 3
	flagHasSpare = 1 << 6
	flagPartOf   = 1 << 7 // the number of the change follows
)

func encodeValue(e *codec.Encoder, v *fsm.Value) {
	flags := byte(v.Origin) << originShift
	if v.Deleted {
		flags |= flagDeleted
	}
	if v.Leased {
		flags |= flagLeased
	}
	if v.NoPast {
		flags |= flagNoPast
	}
	if v.Kind != "" || v.Person != "" {
		flags |= flagKind
	}
	if v.HasSpare {
		flags |= flagHasSpare
	}
	if v.PartOf != 0 {
		flags |= flagPartOf
	}
	e.Blob(v.Data)
	e.String(v.ContentType)
	e.Byte(flags)
	if v.Person != "" {
		e.String("")
		e.String(string(v.Person))
	}
	if flags&flagKind != 0 {
		e.String(v.Kind)
	}
	if v.PartOf != 0 {
		e.Fixed(v.PartOf)
	}
	e.Uint(v.Version)
	e.Uint(v.Revision)
	e.Uint(v.Token)
	e.String(v.RequestID)
	e.String(v.Holder)
	e.String(v.Author)
	e.String(v.Reason)
	e.Int(v.WallMs)
}

// decodeValue leaves it to the caller to copy the data, and the request ID into the value.
func decodeValue(d *codec.Decoder, in *interner) (v fsm.Value, requestID []byte) {
	var a fsm.Attributes
	v.Data, a.ContentType = d.View(maxRecord), in.string(d)
	flags := d.Byte()
	a.Origin, a.HasSpare = fsm.Origin(flags>>originShift&originMask), flags&flagHasSpare != 0
	a.Deleted, a.Leased, a.NoPast = flags&flagDeleted != 0, flags&flagLeased != 0, flags&flagNoPast != 0
	if flags&flagKind != 0 {
		if a.Kind = in.string(d); a.Kind == "" {
			a.Person, a.Kind = fsm.PersonRef(in.string(d)), in.string(d)
			if a.Person == "" {
				d.Fail(codec.ErrCanonical)
			}
		}
	}
	if flags&flagPartOf != 0 {
		if a.PartOf = d.Fixed(); a.PartOf == 0 {
			d.Fail(codec.ErrCanonical)
		}
	}
	v.Version, v.Revision, v.Token, requestID = d.Uint(), d.Uint(), d.Uint(), d.View(maxText)
	a.Holder, a.Author, a.Reason, v.WallMs = in.string(d), in.string(d), in.string(d), d.Int()
	v.Attributes = in.attributes.Share(a)
	return v, requestID
}

func encodeFence(e *codec.Encoder, f *fsm.Fence) {
	e.String(f.Resource)
	e.Uint(f.MaxToken)
	e.Uint(f.Issued)
	e.Uint(f.IssuedUnder)
	e.Int(f.KeptUntilMs)
	fsm.EncodeEnforcement(e, f.Enforced)
	e.Uint(uint64(len(f.Tokens)))
	for _, issue := range f.Tokens {
		encodeIssuedToken(e, issue)
	}
	e.Uint(uint64(len(f.Points)))
	for _, p := range f.Points {
		e.String(p.Name)
		e.Uint(p.Token)
		e.Uint(p.Revision)
		e.Int(p.WallMs)
	}
	encodeSequence(e, f.Sequence)
	encodeLock(e, f.Lock)
}

func decodeFence(d *codec.Decoder, in *interner) *fsm.Fence {
	f := &fsm.Fence{
		Resource: d.String(maxText), MaxToken: d.Uint(), Issued: d.Uint(),
		IssuedUnder: d.Uint(), KeptUntilMs: d.Int(), Enforced: fsm.DecodeEnforcement(d),
	}
	if by := f.Enforced; by != nil && by.Resource == f.Resource {
		by.Resource = f.Resource // to keep one copy in memory
	}
	for range d.Count(fsm.MaxValidTokens) {
		f.Tokens = append(f.Tokens, decodeIssuedToken(d, in))
	}
	for range d.Count(fsm.MaxPoints) {
		f.Points = append(f.Points, fsm.Point{Name: d.String(maxText), Token: d.Uint(), Revision: d.Uint(), WallMs: d.Int()})
	}
	f.Sequence, f.Lock = decodeSequence(d), decodeLock(d)
	return f
}

func encodeIssuedToken(e *codec.Encoder, issue fsm.IssuedToken) {
	e.Uint(issue.Token)
	e.String(issue.Holder)
	e.Bool(issue.Released)
	e.Int(issue.EndMs)
	e.String(issue.Principal)
	fsm.EncodeStrings(e, issue.Delegates)
}

func decodeIssuedToken(d *codec.Decoder, in *interner) fsm.IssuedToken {
	return fsm.IssuedToken{
		Token: d.Uint(), Holder: in.string(d), Released: d.Bool(), EndMs: d.Int(),
		Principal: in.string(d), Delegates: fsm.DecodeStrings(d, fsm.MaxDelegates),
	}
}

func encodeSequence(e *codec.Encoder, q *fsm.Sequence) {
	e.Bool(q != nil)
	if q == nil {
		return
	}
	e.Uint(q.Token)
	e.Uint(q.Number)
	e.Sum(q.Fingerprint)
	e.String(q.Key)
	e.Uint(q.Revision)
	e.Uint(q.Version)
	e.Bool(q.Created)
}

func decodeSequence(d *codec.Decoder) *fsm.Sequence {
	if !d.Bool() {
		return nil
	}
	return &fsm.Sequence{
		Token: d.Uint(), Number: d.Uint(), Fingerprint: d.Sum(), Key: d.String(maxText),
		Revision: d.Uint(), Version: d.Uint(), Created: d.Bool(),
	}
}

func encodeLock(e *codec.Encoder, l *fsm.Lock) {
	e.Bool(l != nil)
	if l == nil {
		return
	}
	e.String(l.Holder)
	e.String(l.LeaseID)
	e.String(l.RequestID)
	e.Sum(l.Fingerprint)
	e.Uint(l.Revision)
	e.Uint(l.Token)
	e.Byte(byte(l.Mode))
	e.Bool(l.Continuity)
	e.Int(l.TTLMs)
	e.Int(l.DeadlineMs)
	e.Int(l.GrantedMs)
	e.Int(l.WallMs)
	e.String(l.RenewID)
	e.Int(l.RenewTTLMs)
	e.Int(l.RenewDeadlineMs)
}

func decodeLock(d *codec.Decoder) *fsm.Lock {
	if !d.Bool() {
		return nil
	}
	return &fsm.Lock{
		Holder: d.String(maxText), LeaseID: d.String(maxText), RequestID: d.String(maxText),
		Fingerprint: d.Sum(), Revision: d.Uint(), Token: d.Uint(), Mode: fsm.Mode(d.Byte()), Continuity: d.Bool(),
		TTLMs: d.Int(), DeadlineMs: d.Int(), GrantedMs: d.Int(), WallMs: d.Int(),
		RenewID: d.String(maxText), RenewTTLMs: d.Int(), RenewDeadlineMs: d.Int(),
	}
}

func encodeWaiter(e *codec.Encoder, w *fsm.Waiter) {
	e.String(w.Resource)
	e.Uint(w.Order)
	e.String(w.RequestID)
	e.Sum(w.Fingerprint)
	e.String(w.Holder)
	e.String(w.LeaseID)
	e.Int(w.TTLMs)
	e.Int(w.DeadlineMs)
	e.Byte(byte(w.Mode))
	e.String(w.Node)
	e.String(w.Principal)
	e.String(w.Credential)
	e.Int(w.Issued)
	fsm.EncodeStrings(e, w.Delegates)
}

func decodeWaiter(d *codec.Decoder, in *interner) *fsm.Waiter {
	return &fsm.Waiter{
		Resource: d.String(maxText), Order: d.Uint(), RequestID: d.String(maxText), Fingerprint: d.Sum(),
		Holder: d.String(maxText), LeaseID: d.String(maxText), TTLMs: d.Int(), DeadlineMs: d.Int(),
		Mode: fsm.Mode(d.Byte()), Node: d.String(maxText),
		Principal: in.string(d), Credential: d.String(maxText), Issued: d.Int(),
		Delegates: fsm.DecodeStrings(d, fsm.MaxDelegates),
	}
}

func encodeRequest(e *codec.Encoder, r *fsm.Record) {
	e.String(r.Key)
	e.Byte(byte(r.Op))
	e.Byte(byte(r.Verdict))
	e.Bool(r.Created)
	e.Sum(r.Fingerprint)
	e.Uint(r.Revision)
	e.Uint(r.Version)
	e.Uint(r.Token)
	e.Int(r.AtMs)
	e.String(r.Principal)
	e.Bool(r.More != nil)
	if m := r.More; m != nil {
		e.String(m.Holder)
		e.String(m.Key)
		e.Uint(m.Current)
		e.Int(m.FailedOp)
		fsm.EncodeNumbers(e, m.Versions)
	}
}

// decodeRequest returns a record that is valid until the next call.
func decodeRequest(d *codec.Decoder, in *interner) *fsm.Record {
	r, key := &in.record, d.View(maxText)
	*r = fsm.Record{
		Op: fsm.Kind(d.Byte()), Verdict: fsm.Verdict(d.Byte()), Created: d.Bool(),
		Fingerprint: d.Sum(), Revision: d.Uint(), Version: d.Uint(), Token: d.Uint(), AtMs: d.Int(),
		Principal: in.string(d),
	}
	r.Key = in.recordKey(r.Revision, key)
	if d.Bool() {
		r.More = &fsm.RecordMore{
			Holder: d.String(maxText), Key: d.String(maxText), Current: d.Uint(),
			FailedOp: d.Int(), Versions: fsm.DecodeNumbers(d),
		}
	}
	return r
}

func encodeEvent(e *codec.Encoder, event *fsm.Event) {
	e.Uint(event.Seq)
	e.Uint(event.Index)
	fsm.EncodeDecision(e, event.Decision)
}

func decodeEvent(d *codec.Decoder) *fsm.Event {
	return &fsm.Event{Seq: d.Uint(), Index: d.Uint(), Decision: fsm.DecodeDecision(d)}
}

func encodePart(e *codec.Encoder, p *fsm.Part) {
	e.String(p.Upload)
	e.Uint(p.Number)
	e.Int(p.AtMs)
	e.Blob(p.Data)
}

func decodePart(d *codec.Decoder) *fsm.Part {
	return &fsm.Part{Upload: d.String(maxText), Number: d.Uint(), AtMs: d.Int(), Data: d.Blob(maxRecord)}
}

func encodeAbsence(e *codec.Encoder, a *fsm.Absence) {
	e.String(a.Resource)
	e.String(a.RequestID)
	e.Int(a.UntilMs)
}

func decodeAbsence(d *codec.Decoder) *fsm.Absence {
	return &fsm.Absence{Wait: fsm.Wait{Resource: d.String(maxText), RequestID: d.String(maxText)}, UntilMs: d.Int()}
}

func encodeLeaseKey(e *codec.Encoder, k *fsm.LeaseKey) {
	e.String(k.Resource)
	e.String(k.RequestID)
	e.String(k.Key)
	e.Bool(k.Replace)
	e.Bool(k.Pending)
	e.Blob(k.Value)
	e.String(k.ContentType)
	e.Uint(k.Schema)
	e.String(k.Reason)
}

func decodeLeaseKey(d *codec.Decoder) *fsm.LeaseKey {
	return &fsm.LeaseKey{
		Wait: fsm.Wait{Resource: d.String(maxText), RequestID: d.String(maxText)}, Key: d.String(maxText), Replace: d.Bool(),
		Pending: d.Bool(), Value: d.Blob(maxRecord), ContentType: d.String(maxText), Schema: d.Uint(), Reason: d.String(maxText),
	}
}

func encodeSlotChoice(e *codec.Encoder, c *fsm.SlotChoice) {
	e.String(c.Resource)
	e.String(c.RequestID)
	e.Int(c.Slots)
	e.String(c.Granted)
}

func decodeSlotChoice(d *codec.Decoder) *fsm.SlotChoice {
	return &fsm.SlotChoice{
		Wait: fsm.Wait{Resource: d.String(maxText), RequestID: d.String(maxText)}, Slots: d.Int(), Granted: d.String(maxText),
	}
}
