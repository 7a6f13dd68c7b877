package locks

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/internal/view"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	maxTimelineKeys = 2000 // one request reads the history of this many keys, and as many locks
	maxIdleLeases   = 8    // a page shows this many leases that have no event on it
)

// timeline joins the evidence log, the history of keys and the held locks of one state. Separate
// reads could show a write without its grant, and would need a request for each key.
type timeline struct {
	state    *fsm.State
	who      fsm.Who
	resource string

	moments     []moment
	leases      map[uint64]*leaseSpan // by token
	reach       wire.Reach
	writesSince uint64 // earlier revisions may have writes that are forgotten
}

// moment is either an event of the evidence log or a write.
type moment struct {
	position
	wallMs, lastMs int64
	token          uint64
	count          int
	event          *fsm.Event
	write          fsm.Change
}

// position orders moments without the wall clock, which can jump. A write has its token as number.
// It comes before the events of the same revision, whose numbers are above all tokens.
type position struct{ revision, number uint64 }

func (p position) compare(q position) int {
	return cmp.Or(cmp.Compare(p.revision, q.revision), cmp.Compare(p.number, q.number))
}

func (p position) String() string { return fmt.Sprintf("%x-%x", p.revision, p.number) }

type leaseSpan struct {
	resource, holder, state string
	grantedMs, endedMs      int64
}

// GetTimeline returns a page of the history of a resource.
func (h *Handlers) GetTimeline(w http.ResponseWriter, c *call.Call) error {
	resource, resourceErr := c.Resource()
	before, beforeErr := parsePosition(c.Query.Get("before"))
	until, timed, untilErr := c.QueryNumber("until")
	limit, limitErr := c.QueryLimit()
	if err := cmp.Or(resourceErr, beforeErr, untilErr, limitErr); err != nil {
		return err
	}
	state, read, err := h.States.Read(w, c)
	if err != nil {
		return err
	}
	if err := c.StartBuilding(); err != nil {
		return err
	}
	defer c.Ticket.EndBuilding()
	t := newTimeline(state, c.Who, resource)
	end, _ := slices.BinarySearchFunc(t.moments, before, moment.compare)
	for timed && end > 0 && t.moments[end-1].wallMs > int64(until) {
		end--
	}
	shown := t.moments[max(0, end-limit):end]
	page := wire.Timeline{Events: []wire.TimelineEvent{}, Later: len(t.moments) - end, Reach: t.reach, Read: read}
	if end > limit {
		page.Next = shown[0].String()
	}
	if page.Later > limit {
		page.Previous = t.moments[end+limit].String()
	}
	list, tokens := call.JsonList{Call: c}, map[uint64]bool{}
	for _, m := range shown {
		event := t.eventOf(m)
		tokens[event.Token] = true
		if err := list.Add(event); err != nil {
			return err
		}
	}
	page.Leases = t.leasesOf(shown, tokens, page.Later == 0)
	if err := list.Reserve(list.Bytes + len(call.AppendJSON(nil, page.Leases))); err != nil {
		return err
	}
	list.Send(w, &page)
	return nil
}

func parsePosition(text string) (position, error) {
	if text == "" {
		return position{revision: math.MaxUint64}, nil
	}
	first, second, _ := strings.Cut(text, "-")
	revision, revisionErr := strconv.ParseUint(first, 16, 64)
	number, numberErr := strconv.ParseUint(second, 16, 64)
	if revisionErr != nil || numberErr != nil {
		return position{}, problem.Invalid("before", "must be the field next of an earlier response")
	}
	return position{revision, number}, nil
}

func newTimeline(state *fsm.State, who fsm.Who, resource string) *timeline {
	t := &timeline{state: state, who: who, resource: resource, leases: map[uint64]*leaseSpan{}}
	t.addEvents()
	t.addWrites()
	t.addHeldLocks()
	slices.SortFunc(t.moments, func(a, b moment) int {
		return cmp.Or(a.compare(b.position), cmp.Compare(a.write.Key, b.write.Key))
	})
	t.joinRepeats()
	if t.writesSince > 0 {
		t.reach.Writes = wire.FormatTime(time.Now().UnixMilli())
		if i, _ := slices.BinarySearchFunc(t.moments, position{revision: t.writesSince}, moment.compare); i < len(t.moments) {
			t.reach.Writes = wire.FormatTime(t.moments[i].wallMs)
		}
	}
	return t
}

// ringCount finds out how far back one ring of the evidence log reaches.
type ringCount struct {
	events   int
	oldestMs int64
	gapMs    int64 // of the latest restore that replaced the log with that of another cluster
}

func (r ringCount) completeSince() string {
	if r.events < fsm.MaxEvents {
		return wire.FormatTime(r.gapMs)
	}
	return wire.FormatTime(max(r.oldestMs, r.gapMs))
}

func (t *timeline) addEvents() {
	var locks, refusals, administration ringCount
	rings := [...]*ringCount{fsm.RingLocks: &locks, fsm.RingRefusals: &refusals, fsm.RingAdministration: &administration}
	var revision uint64
	for e := range t.state.Events(0) {
		d, ring := e.Decision, rings[e.Ring()]
		if ring.events++; ring.events == 1 {
			ring.oldestMs = d.WallMs
		}
		if d.Restored != nil && d.Restored.ImageCluster != t.state.ClusterID() {
			locks.gapMs, refusals.gapMs, administration.gapMs = d.WallMs, d.WallMs, d.WallMs
		}
		revision = max(revision, d.Revision) // a repeated refusal can have the revision of the first
		if t.shows(d) {
			t.moments = append(t.moments, moment{position: position{revision, fsm.MaxNumber + e.Seq}, wallMs: d.WallMs, token: d.Token, event: e})
			t.noteLease(d)
		}
	}
	t.reach = wire.Reach{Locks: locks.completeSince(), Refusals: refusals.completeSince(), Administration: administration.completeSince()}
}

// shows leaves out the callers who only waited or tried for a lock. They would crowd out the holders.
func (t *timeline) shows(d *fsm.Decision) bool {
	switch d.Code {
	case fsm.Restored:
		return true
	case fsm.Granted, fsm.Released, fsm.Expired, fsm.Revoked, fsm.Required:
		return t.showsLock(d.Resource)
	}
	return d.Outcome == fsm.OutcomeRefused && d.Code != fsm.LockHeld && isAbout(d, t.resource)
}

func (t *timeline) showsLock(resource string) bool {
	return fsm.Covers(t.resource, resource) || fsm.Covers(resource, t.resource) && t.state.Allows(t.who, fsm.RightRead, resource)
}

func (t *timeline) noteLease(d *fsm.Decision) {
	switch d.Code {
	case fsm.Granted:
		t.leases[d.Token] = &leaseSpan{resource: d.Resource, holder: d.Holder, grantedMs: d.WallMs}
	case fsm.Released, fsm.Expired, fsm.Revoked:
		if d.Token != 0 { // a free lock can be revoked, too
			l := cmp.Or(t.leases[d.Token], &leaseSpan{resource: d.Resource, holder: d.Holder})
			l.state, l.endedMs = string(d.Code), d.WallMs
			t.leases[d.Token] = l
		}
	case fsm.Restored:
		for _, l := range t.leases {
			if l.state == "" {
				l.state, l.endedMs = string(d.Code), d.WallMs
			}
		}
	}
}

// maxTimelineVersions limits the earlier values of each key, of which a retention can keep thousands.
const maxTimelineVersions = 64

func (t *timeline) addWrites() {
	compacted := t.state.Forgotten(t.resource).Revision // deleted keys up to here may be gone without a trace
	if _, restore := t.state.Floor(); restore != nil {
		t.writesSince = restore.Revision
	}
	keys, last := 0, ""
	for e := range t.state.Entries(t.resource, "") {
		if !fsm.Covers(t.resource, e.Key) {
			break
		}
		if fsm.IsUnlisted(t.resource, e.Key) {
			continue
		}
		if keys++; keys > maxTimelineKeys {
			t.reach.LastKey = last
			break
		}
		last = e.Key
		oldest := e.Now
		for v := range t.state.Values(e) {
			if e.Now.Version-v.Version > maxTimelineVersions {
				break
			}
			oldest = v
			t.moments = append(t.moments, moment{position: position{v.Revision, v.Token}, wallMs: v.WallMs, token: v.Token, write: fsm.Change{Key: e.Key, Value: v}})
		}
		if oldest.Version > 1 {
			t.writesSince = max(t.writesSince, oldest.Revision)
		}
		if e.Key == t.resource {
			compacted = min(compacted, oldest.Revision)
		}
	}
	t.writesSince = max(t.writesSince, compacted)
}

// addHeldLocks also finds the leases that have outlived the record of their grant.
func (t *timeline) addHeldLocks() {
	add := func(f *fsm.Fence) {
		if f != nil && f.Lock != nil && t.showsLock(f.Resource) {
			t.leases[f.Lock.Token] = &leaseSpan{resource: f.Resource, holder: f.Lock.Holder, state: "held", grantedMs: f.Lock.WallMs}
		}
	}
	for _, l := range t.leases {
		if l.state == "" {
			add(t.state.Fence(l.resource))
		}
	}
	for i, letter := range t.resource {
		if letter == '/' {
			add(t.state.Fence(t.resource[:i+1]))
		}
	}
	locks := 0
	for f := range t.state.Locks(t.resource, "") {
		if locks++; locks > maxTimelineKeys {
			break
		}
		add(f)
	}
}

// joinRepeats makes one moment of the writes of a transaction, and of equal refusals in a row.
func (t *timeline) joinRepeats() {
	joined := t.moments[:0]
	for _, m := range t.moments {
		if len(joined) == 0 || !m.repeats(joined[len(joined)-1]) {
			joined = append(joined, m)
		}
		last := &joined[len(joined)-1]
		last.count, last.lastMs = last.count+1, m.wallMs
	}
	t.moments = joined
}

func (m moment) repeats(first moment) bool {
	if m.event == nil || first.event == nil {
		return m.position == first.position
	}
	a, b := m.event.Decision, first.event.Decision
	if (a.Applied == nil) != (b.Applied == nil) || a.Applied != nil && *a.Applied != *b.Applied {
		return false // the event would say of both requests what is true of one
	}
	return a.Outcome == fsm.OutcomeRefused && a.Code == b.Code && a.Op == b.Op && a.Author == b.Author && a.Person == b.Person &&
		a.Resource == b.Resource && a.Key == b.Key && m.token == first.token && a.MaxToken == b.MaxToken
}

func (t *timeline) eventOf(m moment) wire.TimelineEvent {
	e := wire.TimelineEvent{Position: m.String(), Count: m.count}
	if m.event == nil {
		v := view.Meta(m.write.Value)
		e.Decision = wire.Decision{
			Op: "put", Code: wire.Code(fsm.Written), Outcome: wire.Applied, Write: true, Author: v.Author, Person: v.Person, Reason: v.Reason,
			Facts: wire.Facts{Resource: m.write.Key, Token: v.Token, Holder: v.Holder, RequestID: v.RequestID, Version: v.Version, Revision: v.Revision, At: v.At},
		}
		if v.Deleted {
			e.Op, e.Code = "delete", wire.Code(fsm.Deleted)
		}
		return e
	}
	e.Decision = decisionOf(m.event, t.state, t.who)
	if m.count > 1 {
		e.LastAt = wire.FormatTime(m.lastMs)
	}
	if e.Restored != nil && !t.state.Allows(t.who, fsm.RightRead, "") {
		e.Restored, e.Author, e.Person = nil, "", wire.Person{} // they describe the whole store
	}
	return e
}

// leasesOf returns the leases of the tokens, and a few others that were held during the whole page.
func (t *timeline) leasesOf(page []moment, tokens map[uint64]bool, newest bool) []wire.TimelineLease {
	leases, idle := []wire.TimelineLease{}, 0
	for _, token := range slices.Sorted(maps.Keys(t.leases)) {
		l := t.leases[token]
		if !tokens[token] {
			held := l.state == "held"
			during := len(page) > 0 && l.grantedMs != 0 && l.grantedMs < page[0].wallMs && (held || l.endedMs > page[0].wallMs)
			if wanted := during || held && newest; !wanted || idle == maxIdleLeases {
				continue
			}
			idle++
		}
		leases = append(leases, wire.TimelineLease{
			Resource: l.resource, Holder: l.holder, Token: token, State: l.state,
			GrantedAt: wire.FormatTime(l.grantedMs), EndedAt: wire.FormatTime(l.endedMs),
		})
	}
	return leases
}
