package fsm

import (
	"iter"
	"strings"
)

// State is everything the cluster agrees on. It never changes: Apply returns a new State that
// shares all unchanged parts with the old one. A State is therefore a free snapshot, and any
// number of goroutines may read it without a lock. Only one at a time may call Apply or Begin.
type State struct {
	index     uint64 // Raft index of the newest command
	level     uint64
	clusterID string
	settings  Settings
	members   sortedMap[string, *Member] // by name

	clockMs   int64
	deadlines sortedSet[deadline] // of waiters, absences and lifetimes

	revision uint64 // of the newest change
	token    uint64 // newest token issued for any resource
	epoch    uint64
	first    uint64       // see FirstRevision
	floor    uint64       // tokens below are refused everywhere
	floorSet *Enforcement // the restore that set floor

	keyTable
	fenceTable
	waiterTable
	absenceTable
	lifetimeTable
	recordTable
	eventTable
	accessTable

	leaseKeys   acquireTable[*LeaseKey]
	ttlLocks    int // how many of leaseKeys have Replace; without any, a renewal needs no search
	slotChoices acquireTable[*SlotChoice]

	lost   []Span  // see Lost
	staged []*Part // see Staged
	sweeps []Sweep // see Sweeps; copies of the state share it, so it never changes in place

	erasedIndex uint64 // see ErasedIndex

	sum       [32]byte // see Sum
	audited   AuditedSum
	auditFrom string // see AuditFrom
}

// New returns the state of an empty store.
func New() *State {
	return &State{
		level:         Level1,
		settings:      DefaultSettings(),
		members:       newSortedMap[string, *Member](),
		deadlines:     newDeadlines(),
		keyTable:      newKeyTable(),
		fenceTable:    newFenceTable(),
		waiterTable:   newWaiterTable(),
		absenceTable:  newAbsenceTable(),
		lifetimeTable: newLifetimeTable(),
		leaseKeys:     newAcquireTable[*LeaseKey](),
		slotChoices:   newAcquireTable[*SlotChoice](),
		recordTable:   newRecordTable(),
		eventTable:    newEventTable(),
		accessTable:   newAccessTable(),
	}
}

// copy returns a copy of s that may be changed without changing s. It shares the nodes of the
// trees until they are changed.
func (s *State) copy() *State {
	next := *s
	next.members = s.members.Copy()
	next.deadlines = s.deadlines.Copy()
	next.keyTable = s.keyTable.copy()
	next.fenceTable = s.fenceTable.copy()
	next.waiterTable = s.waiterTable.copy()
	next.absenceTable = s.absenceTable.copy()
	next.lifetimeTable = s.lifetimeTable.copy()
	next.leaseKeys = s.leaseKeys.copy()
	next.slotChoices = s.slotChoices.copy()
	next.recordTable = s.recordTable.copy()
	next.eventTable = s.eventTable.copy()
	next.accessTable = s.accessTable.copy()
	return &next
}

// Head is a cheap summary of a State. After Batch.State, the batch has to copy whatever it
// changes next. After Batch.Head it does not.
type Head struct {
	Index     uint64 // see State.Index
	Revision  uint64
	ClockMs   int64
	Deadline  int64 // see State.NextDeadline; 0 if there is none
	CleanupMs int64 // see State.NextCleanup; 0 if there is none
	Settings  Settings
	Held      int64 // number of keys, deleted ones included, of fences and of request records
	Locks     int64 // number of locks that are held
	Audit     AuditedSum

	// RequestWindowMs is how long a request record written now will be kept, at the current
	// rate of writes. From Level6 on, it is the window that the record would get.
	RequestWindowMs int64

	ErasedIndex uint64 // see State.ErasedIndex

	Level     uint64
	ClusterID string
	Access    *Access // see AccessOf
	Activity  Activity

	members sortedMap[string, *Member]
	schemas schemaIndex
}

// Member returns a member by name, or nil.
func (h *Head) Member(name string) *Member {
	m, _ := h.members.Get(name)
	return m
}

// Index returns the Raft index of the newest command in the state.
func (s *State) Index() uint64 { return s.index }

// ClockMs returns the cluster clock in milliseconds.
func (s *State) ClockMs() int64 { return s.clockMs }

// Revision returns the number of the newest change.
func (s *State) Revision() uint64 { return s.revision }

// Token returns the newest token issued for any resource.
func (s *State) Token() uint64 { return s.token }

// Floor returns the token below which every token is refused, and the restore that set it. The
// restore is nil if the floor is 0.
func (s *State) Floor() (uint64, *Enforcement) { return s.floor, s.floorSet }

// Epoch returns the epoch of the store's numbers. It rises with each restore.
func (s *State) Epoch() uint64 { return s.epoch }

// ClusterID returns the cluster's ID. It is empty before the first command of a new cluster.
func (s *State) ClusterID() string { return s.clusterID }

// Settings returns the settings in force.
func (s *State) Settings() Settings { return s.settings }

// Member returns a member by name, or nil.
func (s *State) Member(name string) *Member {
	m, _ := s.members.Get(name)
	return m
}

// Members yields the members in order of name.
func (s *State) Members() iter.Seq[*Member] { return withPrefix(s.members, "", "") }

// Counts says how much a State holds.
type Counts struct {
	Keys, Tombstones, Fences, Locks, Waiters, Requests, Events, Members int64
	Principals, Credentials, Lifetimes                                  int64

	// Bytes is what counts towards Settings.MaxSize. Deleted keys and request records
	// have shares of their own.
	Bytes, DeletedBytes, RequestBytes int64
}

// Counts returns how much s holds, in constant time.
func (s *State) Counts() Counts {
	c := Counts{
		Keys:         int64(s.entries.Len()),
		Tombstones:   int64(s.deleted.Len()),
		Fences:       int64(s.fences.Len()),
		Locks:        int64(s.locked.Len()),
		Waiters:      int64(s.waiters.Len()),
		Requests:     s.recordUse().count,
		Members:      int64(s.members.Len()),
		Principals:   int64(s.principals.Len()),
		Credentials:  int64(s.credentials.Len()),
		Lifetimes:    int64(s.lifetimes.Len()),
		Bytes:        s.size(),
		DeletedBytes: s.deletedBytes,
		RequestBytes: s.requestBytes(),
	}
	for _, ring := range s.events {
		c.Events += int64(ring.Len())
	}
	return c
}

// Record returns the record of a request, or nil. An acquire that holds its lock has one even
// after the stored record was dropped.
func (s *State) Record(scope, id string) *Record {
	if r := s.findRecord(recordKey(scope, id)); r != nil {
		return r
	}
	if f := s.lockOf(Wait{scope, id}); f != nil {
		return f.lockRecord(scope)
	}
	return nil
}

// NextDeadline returns the time on the cluster clock at which the next lease, wait or upload
// ends, and whether there is one. A Sweep is due at once.
func (s *State) NextDeadline() (int64, bool) {
	if len(s.sweeps) > 0 {
		return max(1, s.clockMs), true // in a Head, 0 means never
	}
	d, ok := firstDeadline(s)
	if upload := s.uploadDeadline(); upload != 0 && (!ok || upload < d.atMs) {
		return upload, true
	}
	return d.atMs, ok
}

// Enforced returns the lowest token that a write to key may carry, and the evidence for it. It
// is the highest of the floor and the maxToken of every fence that covers the key. A resource of
// a lock may be given instead of a key.
func (s *State) Enforced(key string) (uint64, *Enforcement) {
	rules := s.tokenRules(key)
	return rules.enforced, s.evidenceFor(key, &rules)
}

// NeedsToken reports whether a write to key needs a token.
func (s *State) NeedsToken(key string) bool {
	rules := s.tokenRules(key)
	return rules.needsToken()
}

// withPrefix yields the values of a tree, in order of key, whose key starts with prefix and is
// greater than after.
func withPrefix[V any](m sortedMap[string, V], prefix, after string) iter.Seq[V] {
	return func(yield func(V) bool) {
		m.Ascend(max(prefix, after), func(key string, v V) bool {
			if after != "" && key <= after {
				return true
			}
			return strings.HasPrefix(key, prefix) && yield(v)
		})
	}
}

// hasPrefix reports whether withPrefix would yield anything.
func hasPrefix[V any](m sortedMap[string, V], prefix, after string) bool {
	for range withPrefix(m, prefix, after) {
		return true
	}
	return false
}
