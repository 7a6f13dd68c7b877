package fsm

import "github.com/fencekv/fencekv/fsm/codec"

// A store has a level, which names the rules and formats that all its nodes use. A build applies
// each log entry by the rules of the level that the store has at that entry. So an old log gives the
// same state for ever, and nodes of different builds agree during an upgrade.
//
// A released level never changes. A changed rule, limit, checksum or record goes into the next one:
// check State.Level where the old and the new rule part, and keep the old rule.
const (
	// Level1 is the level of a store that was never raised.
	Level1 = 1

	// Level2 adds Raise itself, and lets the log decide that a waiting caller is gone (SetPresence).
	// An acquire may carry a key (LeaseKey) or ask for a slot (SlotChoice). One entry ends only so
	// many leases (mostEnded). A transaction may depend on a whole tree (Unchanged). A prefix may have
	// a Policy, forgotten keys are noted by folder (Forgetting), and there is Erase.
	// Trees can have schemas (TreePattern).
	Level2 = 2

	// Level3 gives a key with a TTL a Lifetime instead of a lock, and keeps leased values out of trees
	// (key_leased.go). A waiter's LeaseKey waits for its caller, and a waiter blocks only slots that it can take.
	// Values have an Origin. Work that grows with the store continues in later entries (Sweep).
	// What is under rollouts/ belongs to its tree (key_rollouts.go). Values name the change that they are a
	// part of (Request.PartOf), and quotas leave room to undo a change (key_undo.go).
	// An issuer may allow logins that outlast their token (Issuer.MaxTTLMs), and have a larger CA.
	// If it allows them, no login pushes out one that ends later.
	Level3 = 3

	// Level4 makes a put with a TTL a write if it has a condition on the revision (isRefresh). Keys with a TTL
	// from Level2 lose their locks when they are renewed (key_convert.go). A fast writer gives up its own request
	// records early (request_brief.go), and is slowed only if it would push out others (request_throttle.go).
	// A put that states no type keeps that of its key (key_type.go).
	Level4 = 4

	// Level5 gives simple writes short request records (request_short.go). A brief record is dropped early only
	// if the store is full, and its gap counts for every caller (request_brief.go).
	// The record of a job is no change of its tree (key_unchanged.go).
	// People sign in, and values and events name them (access_people.go). There is RightAudit.
	Level5 = 5

	// Level6 keeps a request from running again within the window that it was promised (request_promise.go).
	// A sign-in without the claim for groups takes them from the person's sessions (SignIn.LacksGroups).
	Level6 = 6

	// Level7 notes where the revisions of a new store begin, so that it knows those of an earlier one (IsForeign).
	// It also notes when a principal is created (CreatedAt).
	// A backup says whether its cluster was encrypted (snapshot.WriteMarkedBackup).
	Level7 = 7

	// Level8 lets no leased value replace a lasting one under a Require (key_lasting.go). A report belongs to
	// its principal (key_reports.go). The sum covers the contents of the store (cluster_contents.go).
	// Only the cluster writes canary records (key_canaryrecords.go). A rollout can share its lock (lock_shared.go).
	Level8 = 8
)

// KnownLevel returns the highest level that this build knows.
func KnownLevel() uint64 { return Level8 }

// Level returns the level of the store. It never falls, not even by a restore.
func (s *State) Level() uint64 { return s.level }

// Raise lifts the store to a level, if every member's record says that its build knows that level.
type Raise struct{ Level uint64 }

// Kind returns KindRaise.
func (*Raise) Kind() Kind { return KindRaise }

func (op *Raise) traits() traits { return byCluster(op.Level) }

func (*Raise) needs(r *Request, to []Need) []Need {
	if !r.hasCaller() { // the raise of a new store
		return to
	}
	return append(to, Need{RightMembers, ""}) // it decides which builds may be members
}

func (op *Raise) validate() error {
	if op.Level < Level2 || op.Level > KnownLevel() {
		return invalid("level", "must be %d to %d", Level2, KnownLevel())
	}
	return nil
}

func (op *Raise) encode(e *codec.Encoder) { e.Uint(op.Level) }

func (op *Raise) decode(d *codec.Decoder) { *op = Raise{Level: d.Uint()} }

func (*Raise) fingerprint(e *codec.Encoder) { e.String("") }

func (op *Raise) apply(b *Batch) Decision {
	if op.Level <= b.s.level {
		return b.applied(Recorded)
	}
	for m := range b.s.Members() {
		if m.Format < op.Level {
			refusal := b.refuseLimit("level", int64(m.Format))
			refusal.Names = []string{m.Name}
			return *refusal
		}
	}
	if b.s.level < Level6 && op.Level >= Level6 {
		b.s.windows = longestWindows(&b.s.settings)
	}
	b.s.level = op.Level
	if b.s.clusterID != "" { // a new store begins at its level, which is no event
		b.addAdministrationEvent(b.applied(Recorded), nil)
	}
	if op.Level >= Level3 {
		b.serveQueues(b.s.slotQueues()...) // some may have waited behind a waiter with fewer slots
	}
	return b.applied(Recorded)
}
