package fsm_test

import (
	"crypto/sha256"
	"maps"
	"slices"

	"github.com/fencekv/fencekv/fsm"
)

// The model's rules for what nodes propose by themselves: ticks, members, levels, audits, absent callers and logins.

func (m *model) tick(*fsm.Command, *fsm.Tick) fsm.Decision {
	if len(m.sweeps) > 0 {
		m.advanceSweep(m.sweeps[0])
	} else if m.header.Level >= fsm.Level3 {
		m.forget(64) // more than a history has, so TaskCleanUp ends at once
	}
	return m.applied(fsm.Ticked)
}

func (m *model) setMember(op *fsm.SetMember) {
	member := op.Member
	m.members[member.Name] = &member
	m.administrationEvent(op, fsm.Recorded)
}

func (m *model) removeMember(op *fsm.RemoveMember) {
	if m.members[op.Name] != nil {
		delete(m.members, op.Name)
		m.administrationEvent(op, fsm.Recorded)
	}
}

func (m *model) raiseLevel(op *fsm.Raise) *fsm.Decision {
	if op.Level <= m.header.Level {
		return nil
	}
	for _, member := range sorted(m.members) {
		if member.Format < op.Level {
			d := m.refuseLimit(int64(member.Format))
			d.Names = []string{member.Name}
			return &d
		}
	}
	if m.header.Level < fsm.Level6 {
		m.promiseAll(m.header.Settings.RequestRetentionMs)
	}
	if m.header.Level = op.Level; m.header.ClusterID != "" {
		m.administrationEvent(op, fsm.Recorded)
	}
	m.serveQueues() // under the new rules, and before the decision takes its revision
	return nil
}

// audit needs no sums, because the author sends only one that is wrong.
func (m *model) audit(_ *fsm.Command, op *fsm.Audit) fsm.Decision {
	if op.Index != 0 && op.Index == m.header.Audit.Index && op.Sum == wrongSum {
		return m.applied(fsm.Differs)
	}
	m.header.Audit = fsm.AuditedSum{From: m.header.Audit.Index, Index: m.header.Index}
	return m.applied(fsm.Agrees)
}

func (m *model) setPresence(op *fsm.SetPresence) {
	for _, w := range op.Waits {
		if name := nameOf(w.Resource, w.RequestID); op.Present {
			delete(m.absences, name)
		} else if m.waiting(w.Resource, w.RequestID) != nil {
			m.absences[name] = &fsm.Absence{Wait: w, UntilMs: m.header.ClockMs + 10_000}
		}
	}
}

// giveUp takes from an absent caller its place in the queue, or a lock that nobody has renewed.
func (m *model) giveUp(a *fsm.Absence) {
	delete(m.absences, nameOf(a.Resource, a.RequestID))
	request := m.request
	m.request = fsm.Request{Reason: "the caller that waited for it is gone"}
	if w := m.waiting(a.Resource, a.RequestID); w != nil {
		m.header.Revision++
		m.endWait(w, fsm.Withdrawn)
	} else if f := m.lockOf(a.Resource, a.RequestID); f.Lock.RenewID == "" {
		m.displace(f, m.request.Reason)
	}
	m.request = request
}

// changeIssuers sets the issuers of op, and ends the mappings and logins of principals that are gone.
func (m *model) changeIssuers(op *fsm.ChangeAccess) {
	for _, i := range op.Issuers {
		if old := m.issuers[i.Name]; old != nil {
			i.Fetched = old.Fetched
		}
		m.issuers[i.Name] = &i
	}
	for _, i := range m.issuers {
		i.Mappings = slices.DeleteFunc(slices.Clone(i.Mappings), func(one fsm.Mapping) bool { return m.principals[one.Principal] == nil })
		i.Groups = slices.DeleteFunc(slices.Clone(i.Groups), func(one fsm.GroupMapping) bool { return m.principals[one.Principal] == nil })
	}
	m.endLogins(func(l *fsm.Login) bool {
		if p := m.people[l.Principal]; p != nil {
			return m.rolesOf(p) == nil || slices.Contains(op.RemovePrincipals, p.ID)
		}
		return !m.isMapped(l)
	})
}

func (m *model) isMapped(l *fsm.Login) bool {
	i := m.issuers[l.Issuer]
	return i != nil && slices.Contains(i.Mappings, fsm.Mapping{Subject: l.Subject, Principal: l.Principal}) && !m.principals[l.Principal].Disabled
}

func (m *model) logIn(op *fsm.LogIn) *fsm.Decision {
	l := op.Login
	if !m.isMapped(&l) {
		return new(m.refuse(fsm.Unauthenticated))
	}
	if l.Expires = min(l.Expires, m.wallMs+3_600_000); m.logins[l.ID] == nil {
		m.logins[l.ID] = &l
	}
	return nil
}

func (m *model) keepKeys(op *fsm.KeepKeys) {
	if i := m.issuers[op.Issuer]; i != nil && sha256.Sum256([]byte(i.Fetched)) == op.Before {
		i.Fetched = op.Keys
	}
}

// noteUses knows only the uses of secrets. A new use drops those of secrets that are gone.
func (m *model) noteUses(op *fsm.NoteUses) {
	for _, u := range op.Uses {
		if m.credentials[u.ID] == nil {
			continue
		}
		if m.uses[u.ID] == nil {
			maps.DeleteFunc(m.uses, func(id string, _ *fsm.Use) bool { return m.credentials[id] == nil })
			u.First, m.uses[u.ID] = m.wallMs, &u
		}
		m.uses[u.ID].Last = m.wallMs
	}
}
