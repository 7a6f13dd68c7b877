package fsm

import (
	"bytes"
	"slices"

	"github.com/fencekv/fencekv/fsm/codec"
)

// Restoration says what a restore changed, or would change.
type Restoration struct {
	ImageCluster  string // ID of the cluster that the image comes from
	ImageEpoch    uint64
	ImageRevision uint64
	ImageToken    uint64

	Epoch          uint64
	EpochBefore    uint64
	Above          uint64 // revisions and tokens continue above it
	RevisionBefore uint64
	TokenBefore    uint64
	Floor          uint64 // tokens below it are refused everywhere
	FloorBefore    uint64

	Added, Changed, Removed uint64 // keys, compared with the store before
	Locks, Waiters          uint64 // that ended

	Principals, Credentials uint64 // that came from the image
}

// Span is a range of revisions. Both ends belong to it.
type Span struct{ First, Last uint64 }

// Lost returns the revisions that belong to a past that a restore replaced, in rising order. What
// a client read at such a revision may differ from what this store contains.
func (s *State) Lost() []Span { return s.lost }

// LostAt reports whether a revision belongs to a past that a restore replaced.
func (s *State) LostAt(revision uint64) bool {
	return slices.ContainsFunc(s.lost, func(span Span) bool { return span.First <= revision && revision <= span.Last })
}

// maxRestoredNumber leaves numbers for another fifty thousand restores. An image with higher
// numbers is refused, because no later restore could lower them again.
const maxRestoredNumber = 950_000 * EpochSize

// Restore replaces the contents of the store with an uploaded image.
type Restore struct {
	Upload string
	Parts  uint64   // number of parts
	Sum    [32]byte // SHA-256 of the image, for the fingerprint of the request
	Least  uint64   // new tokens and revisions are above it, and above all known ones
	Access bool     // add the principals and credentials of the image, see State.Restored

	// The image that the parts contain. It is not in the log entry. Each node reads it from
	// the parts, which are the same everywhere, before it applies the command.
	Image    *State // nil if it is damaged
	TooLarge bool   // it is larger than State.ImageLimit
}

// Kind returns KindRestore.
func (*Restore) Kind() Kind { return KindRestore }

func (*Restore) traits() traits { return byClient(Level1, "") }

func (op *Restore) needs(_ *Request, to []Need) []Need {
	if op.Access {
		to = append(to, Need{RightAccess, ""})
	}
	return append(to, Need{RightRestore, ""})
}

func (op *Restore) validate() error {
	if op.Parts == 0 || op.Least > MaxNumber {
		return invalid("restore", "has no parts, or continues above %d", uint64(MaxNumber))
	}
	return validateUpload(op.Upload)
}

func (op *Restore) encode(e *codec.Encoder) {
	e.String(op.Upload)
	e.Uint(op.Parts)
	e.Sum(op.Sum)
	e.Uint(op.Least)
	e.Bool(op.Access)
}

func (op *Restore) decode(d *codec.Decoder) {
	*op = Restore{Upload: d.String(maxBlob), Parts: d.Uint(), Sum: d.Sum(), Least: d.Uint(), Access: d.Bool()}
}

func (op *Restore) fingerprint(e *codec.Encoder) {
	e.Sum(op.Sum)
	e.Bool(op.Access)
}

// apply replaces the contents of the store with the image. All nodes do that at the same log
// entry, so the old and the new contents never exist side by side.
func (op *Restore) apply(b *Batch) Decision {
	last := b.s.floorSet // by the newest restore
	if last != nil && last.Cause == CauseRestore && last.RequestID == b.id {
		return op.replay(b, last)
	}
	if last != nil && b.cmd.Request.HasBase && b.cmd.Request.Base < last.Revision {
		// Another restore came after this one was first sent. This may be a late copy that
		// would undo it.
		b.dropUpload(op.Upload)
		return *b.refuseExpired()
	}
	if parts := b.s.staged; len(parts) == 0 || parts[0].Upload != op.Upload || uint64(len(parts)) != op.Parts {
		return *b.refuse(RestoreConflict)
	}
	if op.TooLarge {
		b.dropUpload(op.Upload)
		return *b.refuseLimit(LimitSize, b.s.settings.MaxSize)
	}
	if op.Image == nil {
		b.dropUpload(op.Upload)
		return *b.refuse(ImageDamaged)
	}
	e := Enforcement{RequestID: b.id, WallMs: b.wallMs, Cause: CauseRestore}
	next, changes := b.s.Restored(op.Image, op.Least, op.Access, e)
	if changes.Above > maxRestoredNumber {
		b.dropUpload(op.Upload)
		return *b.refuseLimit("number", MaxNumber)
	}
	if next.principals.Len() > MaxPrincipals || next.credentials.Len() > MaxCredentials {
		b.dropUpload(op.Upload)
		return *b.refuseLimit("principals", MaxPrincipals)
	}
	if refusal := b.checkIssuerLimits(&next.accessTable); refusal != nil {
		b.dropUpload(op.Upload)
		return *refusal
	}
	if next.policies.Len() > MaxPolicies {
		b.dropUpload(op.Upload)
		return *b.refuseLimit("policies", MaxPolicies)
	}
	b.s = next
	d := Decision{
		Op: KindRestore, Outcome: OutcomeApplied, Code: Restored, Revision: next.revision,
		MaxToken: changes.Floor, Restored: changes,
		Fingerprint: b.cmd.Request.Fingerprint, // for replay
	}
	b.addRequestEvent(d)
	return d
}

// replay answers a resend of the newest restore, whose evidence is by. The details are in the
// evidence log, because a restore has no request record.
func (op *Restore) replay(b *Batch, by *Enforcement) Decision {
	b.dropUpload(op.Upload)
	d := Decision{Outcome: OutcomeReplayed, Code: Restored, Revision: by.Revision, MaxToken: by.Token}
	for e := range b.s.Events(by.Revision) {
		if e.Decision.Code == Restored && e.Decision.RequestID == b.id {
			if !b.isResend(e.Decision.Fingerprint) {
				return *b.refuse(RequestMismatch)
			}
			d.Restored = e.Decision.Restored
		}
	}
	return d
}

// Restored returns the state after image was restored over s, and what that changes:
//
//   - Keys, their history and the request records come from the image. Leased keys are left out, see
//     LeavesOut.
//   - Policies come from both. If both have one for a prefix, the running store's quota and the longer
//     retention count.
//   - The cluster's ID, its level, its members and its settings stay.
//   - Principals and credentials stay too. Otherwise a revoked credential would be valid again. A new
//     cluster that replaces a lost one needs those of the image. With access, it gets them in
//     addition to its own. If both have a principal, the running store's counts, with its credentials.
//     The same goes for issuers.
//   - All locks end, and all tokens issued so far are refused, whether s or image issued them.
//   - Whatever needed a token in s or image still needs one: for another TokenLifeMs if it was
//     fenced, and for ever if it was marked by a Require.
//
// by is the evidence for the new floor. Restored adds its numbers. Neither s nor image changes.
func (s *State) Restored(image *State, least uint64, access bool, by Enforcement) (*State, *Restoration) {
	numbers := s.numbersAfter(image, least)
	above := numbers.above
	by.Token, by.Revision = above+1, above
	h := Header{
		Index: s.index, ClockMs: s.clockMs, Revision: above, Token: above,
		Floor: above + 1, FloorSet: &by, Epoch: max(above/EpochSize, s.epoch+1, image.epoch+1), Horizon: above,
		ClusterID: s.clusterID, EventSeq: max(above, s.eventSeq, image.eventSeq), Settings: s.settings,
		Sum: s.sum, Audit: s.audited, Lost: lostRevisions(image, numbers), Compacted: above, Level: s.level,
	}
	changes := &Restoration{
		ImageCluster: image.clusterID, ImageEpoch: image.epoch, ImageRevision: image.revision, ImageToken: image.token,
		Epoch: h.Epoch, EpochBefore: s.epoch, Above: above, RevisionBefore: s.revision, TokenBefore: s.token,
		Floor: h.Floor, FloorBefore: s.floor,
		Locks: uint64(s.locked.Len()), Waiters: uint64(s.waiters.Len()),
	}
	changes.countKeys(s, image)

	b := NewBuilder(h)
	b.SetFirstRevision(image.first) // the history is that of the image
	// The clock of s stays, because the leader continues to count from it. What comes from the
	// image keeps its age. So a caller can send a request again for as long as when the image
	// was taken.
	laterMs := h.ClockMs - image.clockMs
	var leased []string // keys that come only for their past
	for e := range image.Entries("", "") {
		if image.LeavesOut(e, s.level) {
			continue
		}
		b.addEntryOf(image, e, numbers.image, laterMs)
		if e.Now.Leased && s.level >= Level3 {
			leased = append(leased, e.Key)
		}
	}
	b.addFencesOf(s, image, laterMs)
	if s.level >= Level2 {
		b.addHistoryOf(s, image, numbers.image, laterMs)
	}
	for m := range s.Members() {
		b.AddMember(m)
	}
	b.s.accessTable = s.accessTable.copy()
	if access {
		changes.Principals, changes.Credentials = b.s.addAccessOf(image)
		if s.level >= Level2 {
			b.s.addIssuersOf(image, s)
		}
		b.s.accessRevision = above
	}
	for e := range evidenceAfterRestore(s, image).Events(0) {
		b.AddEvent(e)
	}
	next, _ := b.State() // only request records could fail it
	next.restoreRecords(image, &numbers.image, laterMs)
	d := draft{s: next, wallMs: by.WallMs}
	for _, key := range leased {
		d.deleteLeased(key, 0, "", false)
	}
	return next, changes
}

// addEntryOf adds e, an entry of image. It packs nothing, because there may be no memory for a copy of all values.
func (b *Builder) addEntryOf(image *State, e *Entry, numbers renumbering, laterMs int64) {
	next := e.renumbered(numbers, laterMs)
	if e.Now.Deleted {
		b.AddEntry(next)
		return
	}
	stored := wholeEntry(next)
	if next == e {
		stored = image.entries.find(e.Key).value
	}
	b.s.schemas.update(next)
	b.s.entries.put(e.Key, stored)
	b.s.entryBytes += next.Size()
}

// addAccessOf adds the principals of image that t does not have, with their credentials. It returns
// how many it added of each. Access control is on afterwards if it was on in one of both.
func (t *accessTable) addAccessOf(image *State) (principals, credentials uint64) {
	own := t.copy()
	t.accessOn = t.accessOn || image.accessOn
	for p := range image.Principals() {
		if own.Principal(p.Name) == nil {
			t.principals.Set(p.Name, p)
			principals++
		}
	}
	for c := range image.Credentials() {
		if c.Join == "" && own.Principal(c.Principal) == nil && own.Credential(c.ID) == nil {
			t.credentials.Set(c.ID, c)
			credentials++
		}
	}
	return principals, credentials
}

// addIssuersOf adds the issuers of image that running does not have. Their mappings are like
// credentials: they don't lead to a principal of running.
func (t *accessTable) addIssuersOf(image, running *State) {
	for i := range image.Issuers() {
		if running.Issuer(i.Name) == nil {
			t.keepMappings(i, func(name string) bool { return running.Principal(name) == nil })
		}
	}
}

// addHistoryOf adds the retained values of image, what it has forgotten, and the policies of s and image.
func (b *Builder) addHistoryOf(s, image *State, numbers renumbering, laterMs int64) {
	b.SetErasedIndex(s.erasedIndex)
	for r := range image.Retained("") {
		if s.level >= Level3 || image.LeaseOfKey(r.Key) == nil {
			b.AddRetained(&RetainedValue{r.Key, numbers.newValue(r.Value), r.SinceMs + laterMs})
		}
	}
	if image.forgettings.Len() == 0 { // without any, the whole past before the restore would count as forgotten
		b.AddForgetting(Forgetting{Deep: numbers.newMoment(Moment{Revision: image.compacted})})
	}
	for f := range image.Forgettings() {
		b.AddForgetting(Forgetting{f.Folder, numbers.newMoment(f.Direct), numbers.newMoment(f.Deep)})
	}
	for f := range image.LeasedForgettings() {
		b.AddLeasedForgetting(Forgetting{f.Folder, numbers.newMoment(f.Direct), numbers.newMoment(f.Deep)})
	}
	for _, past := range []*State{image, s} {
		for p := range past.Policies() {
			saved, _ := image.policies.Get(p.Prefix)
			p.RetentionMs, p.Forgotten = max(p.RetentionMs, saved.RetentionMs), numbers.newMoment(image.TreeForgotten(p.Prefix))
			b.AddPolicy(p)
		}
	}
}

// addFencesOf adds fences without tokens for what was fenced in s or image, and their marks.
func (b *Builder) addFencesOf(s, image *State, laterMs int64) {
	for _, past := range []*State{s, image} {
		for f := range past.Fences("", "") {
			if f.Issued > 0 {
				b.AddFence(&Fence{Resource: f.Resource, KeptUntilMs: s.clockMs + TokenLifeMs})
			}
		}
		for resource := range past.Required("", "") {
			b.AddRequired(resource)
		}
	}
	// The other fences are left from earlier restores. They keep their time. If they got more, a
	// store that is restored every day would never forget a fence.
	for f := range s.Fences("", "") {
		b.AddFence(&Fence{Resource: f.Resource, KeptUntilMs: f.KeptUntilMs})
	}
	for f := range image.Fences("", "") {
		b.AddFence(&Fence{Resource: f.Resource, KeptUntilMs: f.KeptUntilMs + laterMs})
	}
}

// evidenceAfterRestore returns the state whose evidence log the restored store continues. Usually
// that is the running one, which can explain the past that was replaced. But if the image comes
// from another cluster, for example one that was lost, its evidence is worth more.
func evidenceAfterRestore(running, image *State) *State {
	if running.clusterID == image.clusterID {
		return running
	}
	return image
}

// countKeys counts the keys that differ between s and image.
func (r *Restoration) countKeys(s, image *State) {
	for e := range image.entries.withPrefix("", "", toScan) {
		switch was, existed := s.entries.Get(e.Key); {
		case e.Now.Leased:
		case !existed:
			r.Added++
		case !bytes.Equal(was.Now.Data, e.Now.Data) || was.Now.ContentType != e.Now.ContentType:
			r.Changed++
		}
	}
	for was := range s.entries.withPrefix("", "", toScan) {
		if e, exists := image.entries.Get(was.Key); !exists || e.Now.Leased {
			r.Removed++
		}
	}
}

// lostRevisions returns State.Lost after a restore: what the image had lost already, and the
// revisions between its newest one and the next one of the restored store.
func lostRevisions(image *State, numbers numbering) []Span {
	lost := slices.Clone(image.lost)
	if numbers.image.above > 0 {
		lost = []Span{{First: 1, Last: numbers.image.above}}
	}
	lost = append(lost, Span{First: numbers.image.last + 1, Last: numbers.above})
	for len(lost) > MaxLost { // join the two oldest, including what is between them
		lost = append([]Span{{First: lost[0].First, Last: lost[1].Last}}, lost[2:]...)
	}
	return lost
}
