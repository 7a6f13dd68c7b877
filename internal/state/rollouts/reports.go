package rollouts

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// report is what the store has of one consumer, alive or not.
type report struct {
	wire.ConsumerReport
	key    string
	home   string // the prefix under which it is stored
	author string
	now    *fsm.Value // a tombstone if the consumer has ended

	created uint64 // revision of its first report

	unknown  bool // it has ended, and the store has not kept what it said last
	replaced bool // it has ended, and another one has started since
}

func (r *report) hasEnded() bool { return r.now.Deleted }

func (r *report) hasStopped() bool { return r.now.Deleted && r.now.Reason == wire.ConsumerStopped }

// isMissed reports whether the consumer has ended, and nobody has taken its place.
func (r *report) isMissed() bool {
	return r.hasEnded() && !r.hasStopped() && !r.replaced && r.StartedMs != 0
}

// followsOnly reports whether a caller may read all keys that the consumer follows. A prefix without a final
// slash needs the right on its folder, because a grant with that text covers only one key.
func (r *report) followsOnly(mayRead func(key string) bool) bool {
	return !slices.ContainsFunc(r.layers(), func(layer string) bool { return !mayRead(fsm.PrefixNeed(fsm.RightRead, layer).Key) })
}

// readReports returns all reports in the store. A consumer of several prefixes reports under only one.
func readReports(s *fsm.State) []*report {
	var all []*report
	type service struct{ home, author string } // only its own consumers replace each other
	byService := map[service][]*report{}
	for e := range s.Entries(wire.RolloutPrefix, "") {
		if r := readReport(s, e); r != nil {
			own := service{r.home, r.author}
			all, byService[own] = append(all, r), append(byService[own], r)
		}
	}
	for _, reports := range byService {
		markReplaced(reports)
	}
	return all
}

// readReport returns nil if e is no report.
func readReport(s *fsm.State, e *fsm.Entry) *report {
	end := strings.LastIndex(e.Key, wire.ConsumerInfix)
	if end < 0 || !e.Now.Deleted && !e.Now.Leased { // an ordinary key would never end
		return nil
	}
	r, said := &report{key: e.Key, home: e.Key[len(wire.RolloutPrefix):end], now: e.Now, created: e.CreateRevision}, e.Now
	if r.hasEnded() {
		if r.unknown = len(e.Earlier) == 0 || e.Earlier[0].Deleted; r.unknown {
			r.Name, r.Prefixes = oneLine(e.Now.Holder, maxName), []string{r.home}
			return r
		}
		said = e.Earlier[0]
	}
	if json.Unmarshal(said.Data, &r.ConsumerReport) != nil {
		return nil
	}
	r.Name, r.Reason, r.author = oneLine(r.Name, maxName), oneLine(r.Reason, maxReason), said.Author
	// A refusal rolls a change back. So a report counts only for its home, and for what its author may read.
	r.Prefixes = slices.DeleteFunc(r.Prefixes, func(prefix string) bool { return prefix != r.home && !mayFollow(s, said.Author, prefix) })
	return r
}

func mayFollow(s *fsm.State, principal, prefix string) bool {
	if principal == "" || !s.AccessControl() {
		return true
	}
	need, p := fsm.PrefixNeed(fsm.RightRead, prefix), s.Principal(principal)
	return p != nil && p.GrantFor(need.Right, need.Key) != nil
}

// expiryDelay is how long after a consumer's death its report may expire. It includes differences of clocks.
const expiryDelay = 20 * time.Second

// markReplaced lets each consumer take the place of the one that has ended last before its start. So a
// crash with a restart is forgotten, but a consumer that runs on without reports is not.
func markReplaced(reports []*report) {
	type event struct {
		atMs  int64
		ended *report // nil for a start
	}
	var events []event
	for _, r := range reports {
		if r.StartedMs == 0 {
			continue
		}
		events = append(events, event{r.StartedMs, nil})
		if r.hasEnded() {
			atMs := r.now.WallMs
			if r.now.Origin == fsm.OriginExpiry {
				atMs -= expiryDelay.Milliseconds()
			}
			events = append(events, event{max(atMs, r.StartedMs+1), r})
		}
	}
	slices.SortStableFunc(events, func(a, b event) int { return cmp.Compare(a.atMs, b.atMs) })
	var vacant []*report
	for _, e := range events {
		if e.ended != nil {
			vacant = append(vacant, e.ended)
		} else if last := len(vacant) - 1; last >= 0 {
			vacant[last].replaced, vacant = true, vacant[:last]
		}
	}
}
