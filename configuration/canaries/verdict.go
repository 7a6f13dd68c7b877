package canaries

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/fsm"
)

const (
	// maxHeld limits the writes that a response and a report name one by one. Rollouts read no more.
	maxHeld = 64
	// maxHolds limits the memory for one service. A fleet shares a few versions.
	maxHolds = 16
)

// Life says what a request shows about a caller that has no report.
type Life int

// The lives.
const (
	Starts Life = iota
	Runs
)

// Caller is a consumer that asks what it may use.
type Caller struct {
	Who  fsm.Who
	Key  string // of its report
	Life Life
	Now  time.Time
}

// Verdict says what one consumer may use. With the zero value, only stages hold anything back.
type Verdict struct {
	Hold *Hold // nil if it gets all that stages admit it to

	IsCanary   bool // others wait for it
	IsUnproven bool // it gets values that are not released, so it must not cache them

	// Unless Watch is empty, the verdict may change with a write of that key, and not only with one of the layers.
	Watch string
	Until time.Time // when time alone may change it; zero if it can't

	index  *Index
	layers []string
}

// Verdict looks up what a caller of a service gets.
func (x *Index) Verdict(s *fsm.State, service Service, c Caller) Verdict {
	l := x.lookupOf(s, service)
	r, v := l.read(s), Verdict{index: x}
	mayStandStill := s.Level() < fsm.Level8 && (s.NeedsToken(l.key) || !s.Allows(c.Who, fsm.RightWrite, l.key))
	if r != nil && !mayStandStill {
		v.layers = r.Layers
		return x.holdsOf(s, l, r).verdictFor(s, v, l.key, c, nil)
	}
	v.layers = service.Layers()
	own, _, _ := readMember(s, s.Entry(c.Key))
	if hasOldValues(s, c, own) && isNewlyRestored(s, c.Now) {
		if until := x.arrivals.waitsUntil(history.LastRestore(s), c.Key, c.Now); c.Now.Before(until) {
			return Verdict{Hold: &Hold{gone: &GoneError{IsBrief: true}}, Watch: l.key, Until: until}
		}
	}
	if r = x.standInOf(s, l, service, c, own); r == nil {
		return v
	}
	if v = x.holdsOf(s, l, r).verdictFor(s, v, l.key, c, own); v.Watch != "" {
		v.Until = c.Now.Add(standInFor)
	}
	return v
}

// hasOldValues reports whether a caller may run with values from before the last restore. own may be nil.
func hasOldValues(s *fsm.State, c Caller, own *member) bool {
	if own == nil {
		return c.Life == Runs
	}
	return own.Revision < history.LastRestore(s)
}

// holds has the answers for the consumers of one service, as long as its backlog stays the same.
type holds struct {
	*backlog

	mu      sync.Mutex // guards the fields below
	known   map[string]*Hold
	forIdle version
}

// verdictFor completes v. h is nil if nothing waits. own is the caller's report, or nil if that is yet to be read.
func (h *holds) verdictFor(s *fsm.State, v Verdict, recordKey string, c Caller, own *member) Verdict {
	if h == nil {
		return v
	}
	report := s.Entry(c.Key)
	if own == nil {
		own, _, _ = readMember(s, report)
	}
	gets := h.released
	t := h.trialOf(strings.TrimPrefix(c.Key, h.service().reports()))
	isPinned := false
	switch {
	case own == nil && c.Life == Starts && h.awaitsRestore(): // the store has no others that are known to work
		gets = everything
	case own == nil && h.awaitsRestore():
	case h.IdleMs != 0 && !h.HasFleet && !own.canTry():
		gets = h.valuesWhileIdle(s)
	case t == nil || t.Rests:
	case (t.Refused || own.refusesValues()) && len(h.beyond(s, t.Values, h.free)) > 0: // it is about to rest
	default:
		v.IsCanary, gets = true, t.Values.union(h.free)
		isPinned = own != nil && own.Revision > h.released.complete() && !own.isHealthy() && t.Failure == nil
	}
	if own != nil {
		gets = gets.union(own.inUse(s)) // nobody ever goes back
	}
	if report != nil && report.Now.Deleted {
		report = nil
	}
	staged := h.around.HeldFrom(s, report)
	hold := h.holdOf(s, h.withChanges(gets, staged), staged, isPinned)
	if hold.gone != nil || len(hold.Held) > len(hold.staged) {
		v.Hold = hold
	}
	mayKeepReplaced := v.IsCanary && v.Hold != nil // a released write may have replaced one that it still has
	v.IsUnproven = hold.isUnproven || mayKeepReplaced
	if v.Hold != nil || v.IsUnproven || v.IsCanary {
		v.Watch = recordKey
	}
	return v
}

// valuesWhileIdle returns the newest values without the failed ones. A short job must get a write, although the record
// can't name it before it has asked.
func (h *holds) valuesWhileIdle(s *fsm.State) version {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.forIdle == nil {
		if h.forIdle = h.newest(s, h.later(s)); !h.keepsSchemas(s, h.released, h.forIdle) {
			h.forIdle = h.released
		}
	}
	return h.forIdle
}

// Hold has the writes that a consumer doesn't get. It includes those that stages hold back. Requests share it.
type Hold struct {
	// Held is in order. If there are too many, it has the oldest and the newest, so that a report shows whether it is
	// about the latest trial.
	Held []uint64

	staged     []uint64 // those of them that stages hold back
	keys       []heldKey
	ids        map[string]string // see ID
	gone       *GoneError        // nil unless the consumer must keep what it has
	isUnproven bool
}

// heldKey is a key of which a consumer gets an earlier value.
type heldKey struct {
	key      string
	revision uint64 // of that value or tombstone; 0 if there is none
}

// holdOf returns the hold for some values. With isPinned, the consumer must get no others if the store lacks them.
func (h *holds) holdOf(s *fsm.State, v version, staged []uint64, isPinned bool) *Hold {
	id := []byte(fmt.Sprint(staged, isPinned, v.has(h.restore)))
	for _, k := range h.keys { // reports differ in revisions that make no difference
		lacking := k.after(v)
		if id = append(id, byte(len(lacking))); len(lacking) == maxHeld {
			id = binary.AppendUvarint(id, v.newestUpTo(lacking[maxHeld-1]))
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if known := h.known[string(id)]; known != nil {
		return known
	}
	hold := h.makeHold(s, v, staged, isPinned)
	if h.known == nil || len(h.known) == maxHolds {
		h.known = map[string]*Hold{}
	}
	h.known[string(id)] = hold
	return hold
}

func (h *holds) makeHold(s *fsm.State, v version, staged []uint64, isPinned bool) *Hold {
	hold := &Hold{isUnproven: !all(h.beyond(s, h.released, v), only(h.unfinished...).has)}
	if !v.has(h.restore) {
		hold.gone = &GoneError{}
	}
	v = v.union(upTo(h.restore))
	for _, k := range h.keys {
		e, lacking := s.Entry(k.key), k.after(v)
		if e == nil {
			continue
		}
		if len(lacking) == 0 {
			// A value that expires takes a lasting one away for good, so a canary tries the key's absence. Clients
			// apply the keys of a response only if it holds some write back, and the record's own is one of no layer.
			if e.Now.Leased && !h.released.has(k.writes[0]) && h.revision != 0 {
				hold.keys, hold.Held = append(hold.keys, heldKey{key: k.key}), append(hold.Held, h.revision)
			}
			continue
		}
		old, isKnown := v.valueOf(s, e)
		switch {
		case old != nil:
			hold.keys = append(hold.keys, heldKey{k.key, old.Revision})
		case isKnown:
			hold.keys = append(hold.keys, heldKey{key: k.key})
		case isPinned || h.suspects(k.key):
			hold.gone = &GoneError{}
		default: // the history has dropped the value, so this key is released alone
			continue
		}
		hold.Held = append(hold.Held, lacking...)
	}
	hold.Held = sortedSet(hold.Held)
	hold.ids = map[string]string{}
	for _, layer := range h.Layers {
		hold.ids[layer] = idOf(hold.keys, layer, staged)
	}
	hold.staged = slices.DeleteFunc(slices.Clone(staged), func(change uint64) bool { return !slices.Contains(hold.Held, change) })
	if len(hold.Held) > maxHeld {
		kept := hold.staged[:min(len(hold.staged), maxHeld/4)] // a rollout must see who lacks its change
		others := slices.DeleteFunc(hold.Held, func(write uint64) bool { return slices.Contains(kept, write) })
		hold.Held = sortedSet(slices.Concat(kept, others[:maxHeld/2-len(kept)], others[len(others)-maxHeld/2:]))
	}
	return hold
}

// Gone returns a *GoneError if the consumer must keep its values, because the store lacks those that it may get. h may
// be nil.
func (h *Hold) Gone() error {
	if h == nil || h.gone == nil {
		return nil
	}
	return h.gone
}

// ID is equal for the holds that give the same values of a layer. It is empty if those are the newest.
func (h *Hold) ID(layer string) string {
	if h == nil {
		return ""
	}
	return h.ids[layer]
}

func idOf(keys []heldKey, layer string, staged []uint64) string {
	var text []byte
	for _, k := range keys {
		if strings.HasPrefix(k.key, layer) {
			text = fmt.Append(text, k.key, "\x00", k.revision, "\x00")
		}
	}
	if len(text) == 0 {
		return ""
	}
	sum := sha256.Sum256(fmt.Append(text, staged))
	return string(sum[:])
}

// Previous returns how to turn the newest keys under a prefix into those that the consumer gets. The error is a
// *GoneError.
func (h *Hold) Previous(s *fsm.State, prefix string) (changes []history.KeyChange, err error) {
	if h.gone != nil {
		return nil, h.gone
	}
	for _, k := range h.keys {
		if !strings.HasPrefix(k.key, prefix) {
			continue
		}
		e := s.Entry(k.key)
		if e == nil {
			continue
		}
		var old *fsm.Value
		if k.revision != 0 {
			if old, _ = s.TreeValueAt(e, k.revision); old == nil {
				return nil, &GoneError{}
			}
		}
		changes = append(changes, changeTo(e, old))
	}
	return changes, nil
}

// Outdates reports whether the keys at a revision may have values that the consumer must not get. They may come from a
// write that was replaced before any canary had passed with it.
func (v Verdict) Outdates(s *fsm.State, revision uint64) bool {
	if v.index == nil || v.Hold.Gone() != nil {
		return false
	}
	for e := range v.index.changedEntries(s, v.layers, revision) {
		if v.Hold != nil && slices.ContainsFunc(v.Hold.keys, func(k heldKey) bool { return k.key == e.Key }) {
			continue // the response has its value
		}
		read, isKnown := s.TreeValueAt(e, revision)
		if newest, _ := s.TreeValueAt(e, fsm.MaxNumber); isKnown && !history.IsSameValue(read, newest) {
			return true
		}
	}
	return false
}

// GoneError means that a consumer must keep values that the store doesn't have any more.
type GoneError struct {
	// IsBrief says that the store only waits for the reports after a restore. A caller that is starting should ask again.
	IsBrief bool
}

func (e *GoneError) Error() string {
	if e.IsBrief {
		return "the store was restored, and waits up to 20 seconds for the reports of its consumers. Ask again"
	}
	return "a canary has yet to pass with the newest keys, and the store no longer has yours. Keep them, and " +
		"ask again. If the newest are good, fencekv rollout accept PREFIX/ gives them to all"
}
