package fsm

// Position is the place of a command in the Raft log.
type Position struct{ Index, Term uint64 }

// Apply returns the state after command c, which was committed at position at, and the decision
// on it. It leaves s unchanged. Validate must have accepted the command.
func (s *State) Apply(at Position, c *Command) (*State, Decision) {
	b := s.Begin()
	d := b.Apply(at, c)
	return b.s, d // without the copy of State, because b ends here
}

// Batch applies commands one after another. It gives the same results as State.Apply with less
// copying, because it only has to copy after a call of State. One goroutine at a time may use a
// Batch.
type Batch struct {
	draft

	// OmitEach leaves Decision.Each empty. That saves much garbage where nobody waits for an answer.
	OmitEach bool

	// The command being applied. key and id identify its request and are empty without an ID.
	// id is a part of key, so that the store keeps these bytes only once. A renewal has no key.
	cmd    *Command
	key    string // Record.Key
	id     string
	hash   lazyHash      // of key
	caller *Principal    // see checkNeeds
	person *personRights // before the command; nil unless a person has sent it

	accessRevision uint64 // before the command
	cleaned        bool   // from Level3 on, Renewals clean up only once

	summed int    // how many of changes are in the sum; each of Renewals adds to it
	buffer []byte // of addToSum
	needs  []Need // of checkAccess
}

// Begin starts a batch on s, which stays unchanged and may be read meanwhile. If two batches come
// from the same state, only one at a time may be in use, because they share memory that both
// append to.
func (s *State) Begin() *Batch { return &Batch{draft: draft{s: s.copy()}} }

// State returns the state after the commands so far, in constant time. The batch can continue. It
// then copies each part of the state before it changes it.
func (b *Batch) State() *State {
	done := b.s
	b.s = done.copy()
	return done
}

// Head returns a cheap summary of the state after the commands so far.
func (b *Batch) Head() Head {
	deadline, _ := b.s.NextDeadline()
	cleanup, _ := b.s.NextCleanup()
	access := AccessOf(b.s)
	access.accessTable, access.throttles = b.s.accessTable.copy(), b.s.findThrottles(access.rate)
	return Head{
		Index: b.s.index, Revision: b.s.revision, ClockMs: b.s.clockMs, Deadline: deadline, CleanupMs: cleanup,
		Settings: b.s.settings, Held: int64(b.s.entries.Len()+b.s.deleted.Len()+b.s.fences.Len()) + b.s.recordUse().count,
		RequestWindowMs: b.s.requestWindow(),
		Audit:           b.s.audited, ClusterID: b.s.clusterID, Access: access, schemas: b.s.schemas.copy(), members: b.s.members.Copy(),
		Locks: int64(b.s.locked.Len()), Activity: b.activity, Level: b.s.level, ErasedIndex: b.s.erasedIndex,
	}
}

// Staged is State.Staged after the commands so far.
func (b *Batch) Staged() []*Part { return b.s.staged }

// ImageLimit is State.ImageLimit after the commands so far.
func (b *Batch) ImageLimit() int64 { return b.s.ImageLimit() }

// Changes returns the writes and deletes of the newest command, in order of revision. They have
// several revisions if leases with keys began or ended. A restore replaces the whole state and does
// not count as a change.
func (b *Batch) Changes() []Change { return b.changes }

// EndedWaits returns the acquires that stopped waiting with the newest command, with or without
// the lock, and those that it marked as absent.
func (b *Batch) EndedWaits() []Wait { return b.ended }

// Apply applies the next command. DESIGN.md explains the order of the steps.
func (b *Batch) Apply(at Position, c *Command) (d Decision) {
	b.begin(at, c)
	b.endDue(c.Op)
	if many, ok := c.Op.(*Renewals); ok {
		d = many.apply(b)
	} else {
		d = b.run(c)
	}
	b.s.leases.reindex()
	return d
}

// run decides on one request, after the clock has moved.
func (b *Batch) run(c *Command) Decision {
	b.cmd, b.key, b.id, b.caller = c, "", "", nobody
	b.hash = lazyHash{}
	if _, renews := c.Op.(*Renew); renews { // it has no record
		b.id = c.Request.ID
	} else if id := c.Request.ID; id != "" {
		b.key = recordKey(Scope(c.Op), id)
		b.id = b.key[len(b.key)-len(id):]
	}
	if !b.cleaned {
		b.cleanUp(b.s.mostDropped(c.Op))
		b.cleaned = b.s.level >= Level3
	}
	var d Decision
	if refusal := b.checkAccess(c.Op); refusal != nil {
		d = *refusal
	} else {
		d = c.Op.apply(b)
	}
	if d.Op != KindAcquire || d.Code != Granted { // a grant may name a slot
		d.Resource = Scope(c.Op)
	}
	d.Op = c.Op.Kind()
	d.RequestID = c.Request.ID
	d.Fingerprint = c.Request.Fingerprint
	d.ClockMs = b.s.clockMs
	d.WallMs = c.Stamp.WallMs
	if d.Outcome == OutcomeRefused && d.Op != KindKeepRecords {
		refused := d
		refused.Repeated = false
		b.signEvent(&refused)
		b.addEvent(refused)
	}
	d.PromisedUntilMs = b.promisedUntil(&d)
	b.addToSum(&d)
	return d
}

// begin moves the clock and forgets the command before.
func (b *Batch) begin(at Position, c *Command) {
	b.cmd, b.wallMs, b.changes, b.ended, b.summed = c, c.Stamp.WallMs, nil, nil, 0
	b.served, b.cleaned = 0, false
	b.s.index, b.accessRevision = at.Index, b.s.accessRevision
	if c.Stamp.Term == at.Term {
		b.s.clockMs = max(b.s.clockMs, c.Stamp.ClockMs)
	}
}
