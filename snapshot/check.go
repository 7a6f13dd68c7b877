package snapshot

import (
	"errors"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/state/shortrecord"
)

var (
	errOrder    = errors.New("out of order")
	errNoHeader = errors.New("the header is missing or comes twice")
	errNumber   = errors.New("number above what the header says")
	errShape    = errors.New("fields contradict each other")
	errEvents   = errors.New("more events than a store keeps")
	errMembers  = errors.New("more members than a store keeps")
	errAccess   = errors.New("more principals or credentials than a store keeps")
)

// checker checks that the records can be those of a State. A correct checksum doesn't prove that,
// because a faulty build could have written the file.
type checker struct {
	header fsm.Header
	begun  bool

	// The record before, see checkOrder.
	kind kind
	key  string

	lastRequest uint64 // its revision
	lastEvent   uint64 // its number
	gaps        int    // so far
	policies    int    // so far
	forgettings int    // so far
	parts       uint64 // of the upload so far
	people      int    // so far
	absences    int64  // so far

	issuers                                   []string // their names so far
	mappings, logins, uses, leasedForgettings int      // so far

	short map[bool]*shortChecks // true for brief ones; nil before the key of their hashes

	state  stateCounts // of the records so far
	upload int64       // bytes of the uploaded parts, the sweeps and surplus writers so far
	limit  int64       // for state and upload together
}

func (c *checker) checkHeader(h fsm.Header) error {
	if c.begun {
		return errNoHeader
	}
	c.header, c.begun, c.kind = h, true, kindHeader
	for _, n := range []uint64{h.Revision, h.Token, h.Floor, h.EventSeq} {
		if n > fsm.MaxNumber {
			return errNumber
		}
	}
	if h.ClockMs < 0 || h.Horizon > h.Revision || h.Compacted > h.Revision || h.AccessRevision > h.Revision {
		return errNumber
	}
	last := uint64(0)
	for _, span := range h.Lost {
		if span.First <= last || span.Last < span.First || span.Last > h.Revision {
			return errNumber
		}
		last = span.Last
	}
	return nil
}

func (c *checker) checkRecord(k kind, record any) error {
	if !c.begun {
		return errNoHeader
	}
	c.state.add(record)
	var err error
	switch record := record.(type) {
	case *fsm.Entry:
		err = errors.Join(c.checkOrder(k, record.Key), c.checkEntry(record))
	case *fsm.RetainedValue:
		err = c.checkRetained(record)
	case fsm.Policy:
		err = c.checkPolicy(record)
	case fsm.Forgetting:
		err = c.checkForgetting(record)
	case erasure:
		err = c.checkErasure(record)
	case fsm.Sweep:
		err = c.checkSweep(record)
	case leasedForgetting:
		err = c.checkLeasedForgetting(record)
	case *fsm.Lifetime:
		err = c.checkLifetime(record)
	case *fsm.Fence:
		err = errors.Join(c.checkOrder(k, record.Resource), c.checkFence(record))
	case required:
		err = c.checkOrder(k, string(record))
	case *fsm.Record:
		err = errors.Join(c.checkRequestOrder(k, record), c.checkRequest(record))
	case fsm.RecordGap:
		err = c.checkRecordGap(record)
	case shortrecord.Key:
		err = c.checkHashKey(record)
	case shortWriter:
		err = c.checkShortWriter(record)
	case *shortRun:
		err = c.checkShortRun(record)
	case hashRun:
		err = c.checkHashRun(record)
	case fsm.Windows:
		err = c.checkWindows(record)
	case firstRevision:
		err = c.checkFirstRevision(record)
	case creation:
		err = c.checkCreation(record)
	case auditFrom:
		err = c.checkAuditFrom(record)
	case encryptedSource:
		err = c.checkOrder(k, "the only one")
	case *fsm.Waiter:
		err = errors.Join(c.checkOrder(k, record.Resource+"\x00"+record.RequestID), c.checkWaiter(record))
	case *fsm.Member:
		err = c.checkOrder(k, record.Name)
		if c.state.Members > fsm.MaxMembers {
			err = errMembers
		}
	case *fsm.Principal:
		err = c.checkOrder(k, record.Name)
		if c.state.Principals > fsm.MaxPrincipals {
			err = errAccess
		}
	case *fsm.Credential:
		err = c.checkOrder(k, record.ID)
		if c.state.Credentials > fsm.MaxCredentials {
			err = errAccess
		}
	case *fsm.Event:
		err = c.checkEvent(k, record)
	case *fsm.Part:
		c.upload += int64(len(record.Data))
		err = c.checkPart(k, record)
	case *fsm.Absence:
		err = errors.Join(c.checkOrder(k, record.Resource+"\x00"+record.RequestID), c.checkAbsence(record))
	case *fsm.LeaseKey:
		err = errors.Join(c.checkOrder(k, record.Resource+"\x00"+record.RequestID), checkLeaseKey(record))
	case *fsm.SlotChoice:
		err = errors.Join(c.checkOrder(k, record.Resource+"\x00"+record.RequestID), checkSlotChoice(record))
	case *fsm.Issuer:
		err = errors.Join(c.checkOrder(k, record.Name), c.checkIssuer(record))
	case loginLimit:
		err = c.checkLoginLimit(record)
	case signOn:
		err = c.checkSignOn(record)
	case *fsm.Person:
		err = c.checkPerson(record)
	case *fsm.Use:
		err = errors.Join(c.checkOrder(k, record.Key()), c.checkUse(record))
	case *fsm.Login:
		err = errors.Join(c.checkOrder(k, record.ID), c.checkLogin(record))
	}
	if err == nil && c.state.size()+c.upload > c.limit {
		return ErrTooLarge
	}
	return err
}

// checkRequestOrder is checkOrder for request records, which are in order of revision.
func (c *checker) checkRequestOrder(k kind, r *fsm.Record) error {
	if c.kind > k || c.kind == k && r.Revision <= c.lastRequest {
		return errOrder
	}
	c.kind, c.lastRequest = k, r.Revision
	return nil
}

// checkOrder checks that records come in order of kind and, within a kind, in order of key.
func (c *checker) checkOrder(k kind, key string) error {
	if k < c.kind || k == c.kind && key <= c.key || key == "" {
		return errOrder
	}
	c.kind, c.key = k, key
	return nil
}

func (c *checker) checkEntry(e *fsm.Entry) error {
	last := e.Now
	if last.Revision > c.header.Revision || last.Token > c.header.Token {
		return errNumber
	}
	for _, v := range e.Earlier {
		if v.Revision >= last.Revision || v.Version >= last.Version {
			return errShape
		}
		last = v
	}
	return nil
}

// checkFence accepts a maxToken that is one above the newest token. A revoke sets it, to refuse the
// newest one too.
func (c *checker) checkFence(f *fsm.Fence) error {
	if f.MaxToken > c.header.Token+1 || f.Issued > c.header.Token || (f.MaxToken == 0) != (f.Enforced == nil) {
		return errNumber
	}
	if f.Enforced != nil && len(f.Enforced.RequestID) > fsm.MaxRequestIDBytes ||
		f.Lock != nil && len(f.Lock.RenewID) > fsm.MaxRequestIDBytes { // Fence.Size relies on that
		return errLength
	}
	last := uint64(0)
	for _, issue := range f.Tokens {
		if issue.Token <= last || issue.Token < f.MaxToken || issue.Token > f.Issued {
			return errShape
		}
		last = issue.Token
	}
	for i, p := range f.Points {
		if p.Token > f.Issued || i > 0 && p.Name <= f.Points[i-1].Name {
			return errShape
		}
	}
	if f.Lock != nil {
		if f.Lock.Token > f.Issued || f.Lock.LeaseID == "" {
			return errShape
		}
	}
	return nil
}

func (c *checker) checkRequest(r *fsm.Record) error {
	if !fsm.IsRecordKey(r.Key) || r.Verdict < fsm.VerdictApplied || r.Verdict > fsm.VerdictSealedLate {
		return errShape
	}
	if r.Revision > c.header.Revision {
		return errNumber
	}
	return nil
}

func (c *checker) checkWaiter(w *fsm.Waiter) error {
	if w.Order > c.header.Revision || w.LeaseID == "" {
		return errShape
	}
	return nil
}

func (c *checker) checkEvent(k kind, e *fsm.Event) error {
	if k < c.kind || e.Seq <= c.lastEvent || e.Seq > c.header.EventSeq {
		return errOrder
	}
	c.kind, c.lastEvent = k, e.Seq
	if c.state.Events > fsm.MaxEventsKept {
		return errEvents
	}
	return nil
}

// checkPart checks that all parts belong to one upload and none is missing in between.
func (c *checker) checkPart(k kind, p *fsm.Part) error {
	if k < c.kind {
		return errOrder
	}
	if k == c.kind && p.Upload != c.key || p.Number != c.parts || p.Upload == "" || len(p.Data) == 0 {
		return errShape
	}
	c.kind, c.key = k, p.Upload
	c.parts++
	return nil
}

// checkAbsence checks that there is a waiter or a lock for each absence.
func (c *checker) checkAbsence(a *fsm.Absence) error {
	if c.absences++; c.absences > c.state.Waiters+c.state.Locks || a.RequestID == "" {
		return errShape
	}
	if len(a.Resource)+len(a.RequestID) > maxSmallRecord {
		return errLength
	}
	return nil
}

// checkLeaseKey checks that the lock covers the key, and that only a pending one has a value.
func checkLeaseKey(k *fsm.LeaseKey) error {
	if !fsm.Covers(k.Resource, k.Key) || !k.Pending && len(k.Value)+len(k.ContentType)+len(k.Reason) > 0 {
		return errShape
	}
	return nil
}

func checkSlotChoice(c *fsm.SlotChoice) error {
	inside := fsm.Covers(c.Resource, c.Granted) && len(c.Granted) <= len(fsm.SlotResource(c.Resource, c.Slots))
	if c.Slots < 1 || c.Slots > fsm.MaxSlots || c.Granted != "" && !inside {
		return errShape
	}
	return nil
}

func (c *checker) checkIssuer(i *fsm.Issuer) error {
	c.issuers = append(c.issuers, i.Name)
	if c.mappings += len(i.Mappings); len(c.issuers) > fsm.MaxIssuers || c.mappings > fsm.MaxMappings {
		return errAccess
	}
	if max(len(i.Keys), len(i.Fetched)) > fsm.MaxIssuerKeyBytes || len(i.CA) > fsm.MaxIssuerCABytes || i.Level() > c.header.Level {
		return errLength
	}
	for n, m := range i.Mappings {
		if len(m.Subject)+len(m.Principal) > maxSmallRecord {
			return errLength
		}
		if n > 0 && m.Subject <= i.Mappings[n-1].Subject {
			return errOrder
		}
	}
	return nil
}

func (c *checker) checkUse(u *fsm.Use) error {
	if c.uses++; c.uses > fsm.MaxCredentials+fsm.MaxCertificates {
		return errAccess
	}
	if len(u.Principal)+len(u.ID) > maxSmallRecord {
		return errLength
	}
	return nil
}

func (c *checker) checkLogin(l *fsm.Login) error {
	if c.logins++; c.logins > fsm.MaxLogins+fsm.MaxMappings+fsm.MaxPeople {
		return errAccess
	}
	if len(l.ID)+len(l.Principal)+len(l.Issuer)+len(l.Subject) > maxSmallRecord {
		return errLength
	}
	if l.Expires == 0 || l.Join != "" {
		return errShape
	}
	return nil
}

func (c *checker) checkEnd() error {
	if !c.begun {
		return errNoHeader
	}
	return nil
}
