package rollouts

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/state/history"
)

// Why no undo is advised.
const (
	whyHidden       = "you may not read all prefixes that the consumers follow"
	whyNeverHealthy = "the service has never been healthy, so no good keys are known"
	whySameKeys     = "the service was healthy with the same keys"
	whyForgotten    = "the store no longer knows the keys with which the service was healthy"
	whyLeased       = "keys that expire have changed too, and may be the cause"
	whyAmbiguous    = "any of %d changes may be the cause"
	whyTooMany      = "too many consumers fail in different ways"
	whyRewritten    = "its keys have been written again since"
	whyRollback     = "the change is a rollback itself"
	whyTooWide      = "no rollback takes back only that change"
)

// window has the revisions between which a consumer's keys have gone bad.
type window struct {
	ran    uint64 // the last with which it worked
	failed uint64 // the first with which it did not
	last   uint64 // the newest that it has tried

	unproven []uint64 // changes that count as part of the window, see detective.unproven
	held     []uint64 // changes that don't, because stages have kept them from the consumer

	layered bool // a later prefix is known to override an earlier one
}

// suspect is a write that may have made a consumer fail.
type suspect struct {
	layer  string // the consumer's prefix that has the key
	key    string
	value  *fsm.Value   // the write that has brought the value with which it fails
	writes []*fsm.Value // all that an undo must take back, the newest first
}

// finding is what one consumer's report proves.
type finding struct {
	suspects []suspect
	noUndo   string // empty if one change has written all suspects, and nothing else can be the cause
}

// changeID is the same for all writes of one change, also if that has several parts.
type changeID struct{ revision, partOf, token uint64 }

func changeOf(v *fsm.Value) changeID {
	if v.PartOf != 0 {
		return changeID{partOf: v.PartOf, token: v.Token}
	}
	return changeID{revision: v.Revision}
}

// detective finds the suspects of consumers in one state of the store.
type detective struct {
	s *fsm.State

	healthy  map[string]*report       // by service, the instance that has worked with the newest keys
	written  map[string][]lastWrite   // by prefix, the last one written first
	findings map[string]*finding      // by prefixes and window, which most consumers share
	rollouts map[string]*wire.Rollout // by prefix; nil if it has none
	staged   map[string][]uint64      // by prefix, the changes around it that stages hold back
}

func newDetective(s *fsm.State, reports []*report) *detective {
	d := &detective{s, map[string]*report{}, map[string][]lastWrite{}, map[string]*finding{}, map[string]*wire.Rollout{}, map[string][]uint64{}}
	for _, r := range reports {
		if r.Running > s.Revision() { // it is about another store
			continue
		}
		// Of two with the same revision, the one that lacked more changes leaves more suspects.
		if best := d.healthy[r.service()]; best == nil || r.Running > best.Running || r.Running == best.Running && len(r.RunningHeld) > len(best.RunningHeld) {
			d.healthy[r.service()] = r
		}
	}
	return d
}

// service is the same for the instances of a service.
func (r *report) service() string { return fmt.Sprintf("%q %q", r.author, r.layers()) }

func (r *report) layers() []string { return r.Prefixes[:min(len(r.Prefixes), maxPrefixes)] }

// examine returns the suspects of a consumer that has failed. It takes the first of these starts that leaves any:
//
//  1. What another instance of its service ran. This one may have skipped changes while it waited for its turn.
//  2. What it ran itself.
//  3. The keys before an unfinished rollout. A program can crash after it has counted as healthy.
func (d *detective) examine(r *report) *finding {
	if r.unknown || max(r.Revision, r.Running) > d.s.Revision() {
		return &finding{noUndo: whyForgotten}
	}
	sibling, failed := d.healthy[r.service()], d.firstFailure(r) // it may be r itself
	found := &finding{noUndo: whyNeverHealthy}
	if sibling.Running != 0 {
		found.noUndo = whySameKeys
	}
	unproven := d.unproven(r, sibling, failed)
	for _, ran := range []uint64{sibling.Running, r.Running, d.beforeRollouts(r.layers())} {
		if ran != 0 && (ran < failed || len(unproven) > 0) {
			if found = d.compare(r.layers(), window{min(ran, failed), failed, r.Revision, unproven, r.Held, r.Stages}); found.noUndo != whySameKeys {
				break
			}
		}
	}
	return found
}

// firstFailure returns window.failed. If the report doesn't say, its earlier values may.
func (d *detective) firstFailure(r *report) uint64 {
	if r.Failed != 0 && r.Running <= r.Failed && r.Failed <= r.Revision {
		return r.Failed
	}
	first := r.Revision
	for _, v := range d.s.Entry(r.key).Earlier {
		var earlier wire.ConsumerReport
		if json.Unmarshal(v.Data, &earlier) == nil && earlier.State == wire.ConsumerRefused && earlier.Revision > r.Running {
			first = min(first, earlier.Revision)
		}
	}
	return first
}

// beforeRollouts returns the oldest Previous of the unfinished rollouts of some layers, or 0.
func (d *detective) beforeRollouts(layers []string) (previous uint64) {
	for _, layer := range layers {
		for _, r := range d.rolloutsOver(layer) {
			previous = min(cmp.Or(previous, r.Previous), r.Previous)
		}
	}
	return previous
}

// rolloutsOver returns the unfinished rollouts that an abort can undo, and whose prefix has a key.
func (d *detective) rolloutsOver(key string) (found []*wire.Rollout) {
	for folder := range foldersOf(key) {
		r, known := d.rollouts[folder]
		if !known {
			r = latest(d.s, folder)
			d.rollouts[folder] = r
		}
		if r != nil && IsUnfinished(r.Phase) && r.Previous != 0 {
			found = append(found, r)
		}
	}
	return found
}

// maxWindows limits the work for one request.
const maxWindows = 256

// compare returns what has changed in a window. Changes after the first failure count only if somebody has
// touched the first suspects, because those are then no longer known to be the cause.
func (d *detective) compare(layers []string, w window) *finding {
	id := fmt.Sprintf("%q %v", layers, w)
	if d.findings[id] != nil {
		return d.findings[id]
	}
	if len(d.findings) == maxWindows {
		return &finding{noUndo: whyTooMany}
	}
	found := d.compareUpTo(layers, w, w.failed)
	if slices.ContainsFunc(found.suspects, func(s suspect) bool { return history.Differ(s.value, d.valueAt(s.key, w.last)) }) {
		found = d.compareUpTo(layers, w, w.last)
	}
	d.findings[id] = found
	return found
}

func (d *detective) compareUpTo(layers []string, w window, upTo uint64) *finding {
	found, changes, leased := &finding{}, map[changeID]bool{}, false
	var overridden []suspect
	for _, layer := range layers {
		if d.s.TreeForgotten(layer).Revision > w.ran {
			return &finding{noUndo: whyForgotten}
		}
		for _, written := range d.writtenAfter(layer, w.earliest()) {
			e := d.s.Entry(written.key)
			if slices.ContainsFunc(layers, func(other string) bool { return len(other) > len(layer) && strings.HasPrefix(e.Key, other) }) {
				continue // it counts there
			}
			bad := d.valueAt(e.Key, upTo)
			if bad != nil && slices.Contains(w.held, bad.Revision) {
				continue
			}
			w := w.forKey(bad)
			good, known := d.s.TreeValueAt(e, w.ran)
			leased = leased || d.wasLeased(e, w.ran, upTo)
			if known && !history.Differ(good, bad) {
				continue
			}
			s := suspect{layer, e.Key, d.writeThatSet(e.Key, upTo), d.badWrites(e.Key, w)}
			known = known && s.value != nil && s.writes != nil
			switch {
			case w.layered && !isUsed(e.Key, layers, func(key string) bool { return d.hadThroughout(key, w, upTo) }):
				if known {
					overridden = append(overridden, s)
				}
			case !known:
				return &finding{noUndo: whyForgotten}
			default:
				found.suspects, changes[changeOf(s.value)] = append(found.suspects, s), true
			}
		}
	}
	for _, s := range overridden { // they prove nothing, but the undo of their change takes them back too
		if changes[changeOf(s.value)] {
			found.suspects = append(found.suspects, s)
		}
	}
	switch {
	case len(changes) > 1:
		found.noUndo = fmt.Sprintf(whyAmbiguous, len(changes))
	case leased:
		found.noUndo = whyLeased
	case len(changes) == 0:
		found.noUndo = whySameKeys
	}
	return found
}

// hadThroughout reports whether a consumer had a key both when it worked, and at the revision upTo.
func (d *detective) hadThroughout(key string, w window, upTo uint64) bool {
	if d.s.Entry(key) == nil {
		return false
	}
	has := func(v *fsm.Value) bool { return unlessDeleted(v) != nil && !slices.Contains(w.held, v.Revision) }
	last := d.valueAt(key, upTo)
	return has(last) && has(d.valueAt(key, w.forKey(last).ran))
}

// lastWrite is the newest revision of a key. It holds no entry, because all keys of a large tree would
// then be unpacked at once.
type lastWrite struct {
	key      string
	revision uint64
}

// writtenAfter returns the keys under a prefix that were written after a revision.
func (d *detective) writtenAfter(prefix string, revision uint64) []lastWrite {
	all, known := d.written[prefix]
	if !known {
		for e := range history.ScanEntries(d.s, prefix) {
			all = append(all, lastWrite{e.Key, e.Now.Revision})
		}
		slices.SortStableFunc(all, func(a, b lastWrite) int { return cmp.Compare(b.revision, a.revision) })
		d.written[prefix] = all
	}
	if end := slices.IndexFunc(all, func(w lastWrite) bool { return w.revision <= revision }); end >= 0 {
		return all[:end]
	}
	return all
}

// wasLeased reports whether a key that expires was written or deleted after a revision, and up to another.
func (d *detective) wasLeased(e *fsm.Entry, after, upTo uint64) bool {
	for v := range d.s.Values(e) {
		if v.Revision <= upTo {
			return v.Leased && v.Revision > after
		}
	}
	return false
}

// valueAt returns nil if the key had no value, or that is not known.
func (d *detective) valueAt(key string, revision uint64) *fsm.Value {
	v, _ := d.s.TreeValueAt(d.s.Entry(key), revision)
	return v
}

// writeThatSet returns the write that gave a key the value that it has at a revision. Later ones may have repeated it.
func (d *detective) writeThatSet(key string, revision uint64) *fsm.Value {
	v := d.valueAt(key, revision)
	for v != nil {
		before := d.valueAt(key, v.Revision-1)
		if history.Differ(before, v) {
			break
		}
		v = before
	}
	return v
}

// badWrites returns the writes of a key back to its newest value that has not failed. That need not be the
// one that the consumer ran: a password that it has skipped must not give way to an older one.
func (d *detective) badWrites(key string, w window) (writes []*fsm.Value) {
	first, last := d.valueAt(key, w.failed), d.valueAt(key, w.last)
	if !history.Differ(first, d.valueAt(key, w.ran)) {
		first, w.failed = last, w.last
	}
	for v := last; v != nil && v.Revision > w.ran; {
		writes = append(writes, v)
		before := d.valueAt(key, v.Revision-1)
		if v.Revision <= w.failed && history.Differ(before, first) && history.Differ(before, last) {
			break
		}
		v = before
	}
	return writes
}
