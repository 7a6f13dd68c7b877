package fsm

import "errors"

// Header is everything in a State but its collections.
type Header struct {
	Index     uint64
	ClockMs   int64
	Revision  uint64
	Token     uint64
	Floor     uint64
	FloorSet  *Enforcement
	Epoch     uint64
	Horizon   uint64
	ClusterID string
	EventSeq  uint64
	Settings  Settings
	Lost      []Span
	Compacted uint64
	Sum       [32]byte
	Audit     AuditedSum

	AccessControl  bool
	AccessRevision uint64

	Level uint64 // 0 counts as Level1
}

// Header returns everything in s but its collections.
func (s *State) Header() Header {
	return Header{
		Index: s.index, ClockMs: s.clockMs, Revision: s.revision, Token: s.token,
		Floor: s.floor, FloorSet: s.floorSet, Epoch: s.epoch, Horizon: s.horizon,
		ClusterID: s.clusterID, EventSeq: s.eventSeq, Settings: s.settings,
		Lost: s.lost, Compacted: s.compacted, Sum: s.sum, Audit: s.audited,
		AccessControl: s.accessOn, AccessRevision: s.accessRevision, Level: s.level,
	}
}

// Builder makes a State from the parts in a snapshot. Request records must be added in order of
// their revisions. Everything else may come in any order, but sorted is fastest.
type Builder struct {
	s      *State
	loader keyLoader // of LoadEntry
}

// NewBuilder returns a builder for a State with header h.
func NewBuilder(h Header) *Builder {
	s := New()
	s.index, s.clockMs, s.revision, s.token = h.Index, h.ClockMs, h.Revision, h.Token
	s.floor, s.floorSet, s.epoch, s.horizon = h.Floor, h.FloorSet, h.Epoch, h.Horizon
	s.clusterID, s.eventSeq, s.settings = h.ClusterID, h.EventSeq, h.Settings
	s.lost, s.compacted, s.sum, s.audited = h.Lost, h.Compacted, h.Sum, h.Audit
	s.accessOn, s.accessRevision = h.AccessControl, h.AccessRevision
	s.level = max(h.Level, Level1)
	return &Builder{s: s}
}

// AddEntry adds e, which must not be changed afterwards.
func (b *Builder) AddEntry(e *Entry) {
	if e.Now.Deleted {
		b.s.addDeleted(e)
		return
	}
	b.s.schemas.update(e)
	b.s.entries.replace(e)
	b.s.entryBytes += e.Size()
}

// AddRetained adds r, which must not be changed afterwards.
func (b *Builder) AddRetained(r *RetainedValue) { b.s.addRetained(r) }

// AddPolicy adds p, or replaces the policy of its prefix. State counts its usage.
func (b *Builder) AddPolicy(p Policy) { b.s.policies.Set(p.Prefix, p) }

// AddForgetting adds f.
func (b *Builder) AddForgetting(f Forgetting) { b.s.forgettings.Set(f.Folder, f) }

// AddLeasedForgetting adds f to State.LeasedForgettings.
func (b *Builder) AddLeasedForgetting(f Forgetting) { b.s.leasedForgettings.Set(f.Folder, f) }

// SetErasedIndex sets State.ErasedIndex.
func (b *Builder) SetErasedIndex(index uint64) { b.s.erasedIndex = index }

// SetFirstRevision sets State.FirstRevision.
func (b *Builder) SetFirstRevision(revision uint64) { b.s.first = revision }

// AddSweep adds a sweep to the end of the line. One that counts needs its policy.
func (b *Builder) AddSweep(sweep Sweep) { b.s.appendSweep(sweep) }

// AddFence adds f, which must not be changed afterwards. If the resource already has a fence, that
// one stays.
func (b *Builder) AddFence(f *Fence) {
	if b.s.Fence(f.Resource) != nil {
		return
	}
	b.s.putFence(f)
	for _, issued := range f.Tokens {
		b.s.issuedFor.Set(issued.Token, f.Resource)
	}
}

// AddRequired adds a resource that was marked by a Require.
func (b *Builder) AddRequired(resource string) { b.s.markRequired(resource) }

// AddRecord adds a copy of r, which must be newer than all records before it.
func (b *Builder) AddRecord(r *Record) { b.s.lasting.push(*r) }

// AddBriefRecord is AddRecord for one of State.BriefRecords.
func (b *Builder) AddBriefRecord(r *Record) { b.s.brief.push(*r) }

// AddRecordGap adds gap.
func (b *Builder) AddRecordGap(gap RecordGap) { b.s.putGap(gap) }

// AddWaiter adds w, which must not be changed afterwards.
func (b *Builder) AddWaiter(w *Waiter) { b.s.enqueue(w) }

// AddAbsence adds a, which must not be changed afterwards.
func (b *Builder) AddAbsence(a *Absence) { b.s.addAbsence(a) }

// AddLeaseKey adds k, which must not be changed afterwards.
func (b *Builder) AddLeaseKey(k *LeaseKey) { b.s.putLeaseKey(k) }

// AddLifetime adds l, which must not be changed afterwards.
func (b *Builder) AddLifetime(l *Lifetime) { b.s.putLifetime(l) }

// AddSlotChoice adds c, which must not be changed afterwards.
func (b *Builder) AddSlotChoice(c *SlotChoice) { b.s.slotChoices.set(c) }

// AddMember adds m, which must not be changed afterwards.
func (b *Builder) AddMember(m *Member) { b.s.members.Set(m.Name, m) }

// AddPrincipal adds p, which must not be changed afterwards.
func (b *Builder) AddPrincipal(p *Principal) { b.s.principals.Set(p.Name, p) }

// AddCredential adds c, which must not be changed afterwards.
func (b *Builder) AddCredential(c *Credential) { b.s.credentials.Set(c.ID, c) }

// AddIssuer adds i, which must not be changed afterwards.
func (b *Builder) AddIssuer(i *Issuer) { b.s.setIssuer(i) }

// SetMaxTTL sets MaxTTLMs of an issuer that was added before.
func (b *Builder) SetMaxTTL(issuer string, ms int64) {
	if i := b.s.Issuer(issuer); i != nil {
		next := *i
		next.MaxTTLMs = ms
		b.s.setIssuer(&next)
	}
}

// SetSignOn sets SignOn and Groups of an issuer that was added before.
func (b *Builder) SetSignOn(issuer string, settings *SignOn, groups []GroupMapping) {
	if i := b.s.Issuer(issuer); i != nil {
		next := *i
		next.SignOn, next.Groups = settings, groups
		b.s.setIssuer(&next)
	}
}

// AddPerson adds p, which must not be changed afterwards.
func (b *Builder) AddPerson(p *Person) { b.s.people.Set(p.ID, &personRights{person: p}) }

// AddLogin adds l, which must not be changed afterwards.
func (b *Builder) AddLogin(l *Login) { b.s.putLogin(l) }

// AddUse adds u, which must not be changed afterwards.
func (b *Builder) AddUse(u *Use) { b.s.uses.Set(u.Key(), u) }

// AddEvent adds e, which must not be changed afterwards.
func (b *Builder) AddEvent(e *Event) { b.s.putEvent(e) }

// AddPart adds p, which must be the next part of the upload and must not be changed afterwards.
func (b *Builder) AddPart(p *Part) { b.s.staged = append(b.s.staged, p) }

// ErrRecordTwice means that a request has two records.
var ErrRecordTwice = errors.New("one request has two records")

// State returns the finished state. The builder must not be used afterwards.
func (b *Builder) State() (*State, error) {
	if b.loader.length > 0 {
		b.s.entries.keyTree = b.loader.tree()
	}
	lasting, brief := &b.s.lasting, &b.s.brief
	if !lasting.byKey.load(&lasting.byAge) || !brief.byKey.load(&brief.byAge) || !lasting.short.Reindex() || !brief.short.Reindex() {
		return nil, ErrRecordTwice
	}
	if !b.s.hashes.Reindex() {
		return nil, ErrRecordTwice
	}
	for r := range brief.byAge.all() {
		if lasting.find(r.Key) != nil {
			return nil, ErrRecordTwice
		}
	}
	for f := range withPrefix(b.s.fences, "", "") {
		if !b.s.fenceInUse(f) {
			b.s.idle.Set(deadline{atMs: f.KeptUntilMs, resource: f.Resource})
		}
	}
	for _, p := range b.s.policies.Values() {
		p.Usage, p.LockBytes, p.RolloutBytes = b.s.usageIn(b.s.swept(TaskCountKeys, p.Prefix)), 0, 0
		if p.hasQuota() {
			p.LockBytes = b.s.lockBytesIn(b.s.swept(TaskCountLocks, p.Prefix))
			p.RolloutBytes = b.s.rolloutBytesIn(b.s.swept(TaskCountRollouts, rolloutsPrefix+p.Prefix))
		}
		b.s.policies.Set(p.Prefix, p)
	}
	b.s.scheduleExpiries(under(""))
	b.s.reviewPeople(nil)
	return b.s, nil
}
