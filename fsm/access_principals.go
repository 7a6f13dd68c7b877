package fsm

import (
	"cmp"
	"iter"
)

// accessTable holds who may do what.
type accessTable struct {
	accessOn       bool
	accessRevision uint64
	principals     sortedMap[string, *Principal]  // by name
	credentials    sortedMap[string, *Credential] // by ID
	created        sortedMap[string, uint64]      // see CreatedAt

	// Copies of the table share these until they change, so that other commands don't pay for them.
	issuers         *[]*Issuer                       // in order of name; a pointer keeps Access comparable
	logins          sortedMap[string, *Login]        // by ID
	loginsBySubject sortedMap[string, *Login]        // by Login.subjectKey and ID
	uses            sortedMap[string, *Use]          // by Use.Key
	people          sortedMap[string, *personRights] // by ID
	roleIndex       *roleIndex                       // nil without roles
}

func newAccessTable() accessTable {
	return accessTable{
		principals:  newSortedMap[string, *Principal](),
		credentials: newSortedMap[string, *Credential](),
		created:     newSortedMap[string, uint64](),

		issuers:         new([]*Issuer),
		logins:          newSortedMap[string, *Login](),
		loginsBySubject: newSortedMap[string, *Login](),
		uses:            newSortedMap[string, *Use](),
		people:          newSortedMap[string, *personRights](),
	}
}

func (t *accessTable) copy() accessTable {
	next := *t
	next.principals, next.credentials = t.principals.Copy(), t.credentials.Copy()
	return next
}

// AccessControl reports whether access control is on.
func (t *accessTable) AccessControl() bool { return t.accessOn }

// AccessRevision returns the revision of the newest change to principals, credentials or
// AccessControl. While it stays the same, only time can change what a caller may do.
func (t *accessTable) AccessRevision() uint64 { return t.accessRevision }

// Principal returns a principal by name, or nil. For the ID of a person, it has the grants of all their
// roles, and the highest of each limit that those set. That takes time for each grant.
func (t *accessTable) Principal(name string) *Principal {
	if person := t.rightsOf(name); person != nil {
		return person.union()
	}
	p, _ := t.principals.Get(name)
	return p
}

// PrincipalOf returns the principal that a name in a certificate stands for. It returns nil if there
// is none, or more than one. It looks at all principals, so remember the result until
// AccessRevision changes.
func (t *accessTable) PrincipalOf(subject string) *Principal {
	var found *Principal
	for p := range t.Principals() {
		for _, s := range p.Subjects {
			if s != subject {
				continue
			}
			if found != nil && found != p {
				return nil
			}
			found = p
		}
	}
	return found
}

// Principals yields the principals in order of name.
func (t *accessTable) Principals() iter.Seq[*Principal] { return withPrefix(t.principals, "", "") }

// Credential returns the credential of a secret or a login by its ID, or nil.
func (t *accessTable) Credential(id string) *Credential {
	if c, found := t.credentials.Get(id); found {
		return c
	}
	if l := t.Login(id); l != nil {
		return &l.Credential
	}
	return nil
}

// Credentials yields the credentials in order of ID, without those of logins.
func (t *accessTable) Credentials() iter.Seq[*Credential] { return withPrefix(t.credentials, "", "") }

// change makes the changes of op. Credentials of principals that do not exist are dropped.
func (t *accessTable) change(op *ChangeAccess) {
	for _, name := range op.RemovePrincipals {
		t.principals.Delete(name)
	}
	for _, id := range op.RemoveCredentials {
		t.credentials.Delete(id)
	}
	t.removeOrphans()
	for _, p := range op.Principals {
		t.principals.Set(p.Name, &p)
	}
	for _, c := range op.Credentials {
		t.credentials.Set(c.ID, &c)
	}
	t.removeOrphans()
	t.changeIssuers(op)
	if op.Control != SwitchNone {
		t.accessOn = op.Control == SwitchOn
	}
}

// removeOrphans removes the credentials of principals that do not exist. A join secret has no
// principal.
func (t *accessTable) removeOrphans() {
	t.removeCredentials(func(c *Credential) bool { return c.Join == "" && t.Principal(c.Principal) == nil })
}

func (t *accessTable) removeCredentials(match func(*Credential) bool) (ids []string) {
	for c := range t.Credentials() {
		if match(c) {
			ids = append(ids, c.ID)
		}
	}
	for _, id := range ids {
		t.credentials.Delete(id)
	}
	return ids
}

// changeAccess makes the changes of op unless there would be too many principals or credentials.
func (d *draft) changeAccess(op *ChangeAccess) *Decision {
	next := d.s.accessTable.copy()
	next.change(op)
	if next.principals.Len() > MaxPrincipals {
		return d.refuseLimit("principals", MaxPrincipals)
	}
	if next.credentials.Len() > MaxCredentials {
		return d.refuseLimit("credentials", MaxCredentials)
	}
	if refusal := d.checkIssuerLimits(&next); refusal != nil {
		return refusal
	}
	next.accessRevision = d.nextRevision()
	if d.s.level >= Level7 {
		next.noteCreations(op, &d.s.accessTable)
	}
	d.s.accessTable = next
	return nil
}

// HasExpired reports whether the credential is void at a time in Unix milliseconds.
func (c *Credential) HasExpired(atMs int64) bool { return c.Expires != 0 && atMs >= c.Expires }

// endRevoked does a stride of TaskEndRevoked, and returns where it has stopped. It ends the waits of callers
// who may not lock any more, and the leases of principals that are disabled. Nobody would end them
// otherwise. Until then, such a waiter gets no lock, and such a lease can be neither renewed nor used.
// Its tokens stay. They count again if the principal does.
func (d *draft) endRevoked(rest stretch) string {
	if !d.s.accessOn {
		return rest.to
	}
	most := d.s.stride(TaskEndRevoked)
	r := shorten(shorten(rest, d.s.locked, most), d.s.waiters, most)
	var waits []*Waiter
	for _, w := range within(d.s.waiters, r) {
		if !d.mayLock(w) {
			waits = append(waits, w)
		}
	}
	var ended []string // resources
	for resource := range within(d.s.locked, r) {
		if p := d.s.storedFence(resource).lockToken().Principal; p != "" && !d.s.keepsTokens(p) {
			ended = append(ended, resource)
		}
	}
	for _, resource := range ended {
		d.endLease(resource)
	}
	for _, w := range waits {
		d.addEffectEvent(d.endWait(w, WaitOver))
		ended = append(ended, w.Resource)
	}
	d.serveQueues(ended...)
	return r.to
}

// mayLock reports whether w may still have its lock, and write its key.
//
// A node hangs up when the credential of a waiter expires. From Level2 on, the caller has AbsenceMs to
// come back with a new one, as after any broken connection. Without one, it isn't told of a lock.
func (d *draft) mayLock(w *Waiter) bool {
	who := Who{w.Principal, w.Credential, w.Issued, d.wallMs}
	if d.s.level >= Level2 {
		who.At -= AbsenceMs
	}
	if k := d.s.leaseKeys.get(w.wait()); k != nil {
		written := k.Key
		if d.s.slotChoices.get(w.wait()) != nil {
			written = w.Resource
		}
		if !d.s.Allows(who, RightWrite, written) {
			return false
		}
	}
	return d.s.Allows(who, RightLock, w.Resource) && d.checkReportOwner(w.Principal, w.Resource) == nil
}

// keepsTokens reports whether the tokens and leases of a principal count. Those of a person outlast their
// sessions, as those of a service outlast its secrets.
func (t *accessTable) keepsTokens(principal string) bool {
	return isPersonID(principal) || t.isEnabled(principal)
}

func (t *accessTable) isEnabled(principal string) bool {
	p, _ := t.principals.Get(principal)
	return p != nil && !p.Disabled
}

// Access is the part of a state that says who may do what, and how much.
type Access struct {
	accessTable
	rate  int64 // default of PrincipalLimits.Rate
	level uint64

	throttles *throttles // nil for none
}

// AccessOf returns the part of s that says who may do what, and how much.
//
// Each write leaves a request record. If one principal could fill the store with its own, those of the
// others would be forgotten too early. So the default rates of all nodes together take as long for that
// as a record is kept. From Level4 on, WriteRate replaces that default.
func AccessOf(s *State) *Access {
	perSecond := s.settings.MaxRequests * 1000 / max(1, s.settings.RequestRetentionMs)
	return &Access{accessTable: s.accessTable, rate: max(1, perSecond/max(1, int64(s.members.Len()))), level: s.level}
}

// After returns a as op would leave it, without checking op. Any goroutine may call it.
func (a *Access) After(op *ChangeAccess) *Access {
	next := *a
	next.principals, next.credentials = cloneMap(a.principals), cloneMap(a.credentials)
	next.logins, next.loginsBySubject, next.people = cloneMap(a.logins), cloneMap(a.loginsBySubject), cloneMap(a.people)
	next.change(op)
	return &next
}

// OwnLimits returns the limits that are set for a principal or a person, without the defaults.
func (a *Access) OwnLimits(principal string) PrincipalLimits {
	if person := a.rightsOf(principal); person != nil {
		return person.caller.Limits
	}
	if p, found := a.principals.Get(principal); found {
		return p.Limits
	}
	return PrincipalLimits{}
}

// LimitsOf returns the limits of a principal, with the defaults for those that are not set.
func (a *Access) LimitsOf(principal string) PrincipalLimits {
	limits := a.OwnLimits(principal)
	limits.Locks = cmp.Or(limits.Locks, DefaultPrincipalLocks)
	limits.Waiters = cmp.Or(limits.Waiters, DefaultPrincipalWaits)
	limits.InFlight = cmp.Or(limits.InFlight, DefaultPrincipalInFlight)
	limits.Watches = cmp.Or(limits.Watches, DefaultPrincipalWatches)
	limits.Rate = cmp.Or(limits.Rate, a.rate)
	return limits
}
