package rollouts

import (
	"bytes"
	"encoding/json"
	"iter"
	"slices"
	"time"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// ending says how a process has ended.
type ending int

const (
	running ending = iota
	stopped        // in an orderly way
	exited         // it has given up its report without saying that it stops
	expired        // it was killed, or is cut off from the store
)

func (e ending) isCrash() bool { return e == exited || e == expired }

const (
	// reportTTL is that of all clients. They renew a report after a third of it.
	reportTTL = 15 * time.Second
	// electionDelay is how much later a report may expire if the leader changes.
	electionDelay = 5 * time.Second
	// maxPrefixes is how many prefixes and held changes of a report count. Each can cost a walk over keys.
	maxPrefixes = 64

	// failedFarewell is the reason with which a consumer deletes its report if it knows that its program has
	// failed. An exit may leave time for only one request.
	failedFarewell = "the consumer has failed"
)

// process is one life of a consumer, which has one key for its reports.
type process struct {
	wire.ConsumerReport // the last one
	entry               *fsm.Entry
	said                *fsm.Value // holds that report; nil if the process has ended, and the store has not kept it
	last                *report    // as it was written

	home    string // the prefix under which it reports
	author  string
	layers  []string // the prefixes for which its reports count
	service string   // the same for all processes with its author and layers
	end     ending
	startMs int64 // 0 if it doesn't say
	seenMs  int64 // about when it last gave a sign of life
	overdue bool  // it has missed a renewal, and its report has not expired yet

	previous, next *process // whose place it took, and who took its place
}

// readProcess returns nil if e is no report.
func readProcess(s *fsm.State, e *fsm.Entry, nowMs int64) *process {
	r, ok := readReport(s, e)
	if !ok {
		return nil
	}
	p := &process{ConsumerReport: r.ConsumerReport, entry: e, said: r.said, last: r.report, home: r.home, author: r.author, end: endingOf(e.Now)}
	if e.Now.Deleted && e.Now.Reason == failedFarewell && p.State != wire.ConsumerRefused && !p.hasDiedTrying() { // as exec reports it
		p.State, p.Reason = wire.ConsumerRefused, "the program has failed; see its log"
	}
	p.service = r.serviceOf(p.author)
	// A refusal rolls a change back. So a report counts only for its home, and for what its author may read.
	isDenied := func(prefix string) bool { return prefix != p.home && !MayFollow(s, p.author, prefix) }
	if slices.ContainsFunc(p.Prefixes, isDenied) {
		p.Prefixes = slices.DeleteFunc(slices.Clone(p.Prefixes), isDenied)
	}
	p.layers = firstOf(p.Prefixes, maxPrefixes)
	p.startMs = p.StartedMs
	if first := oldestValue(e); first.Version == 1 && p.StartedMs != 0 { // ends are on the store's clock, too
		p.startMs = first.WallMs
	}
	p.seenMs = e.Now.WallMs
	if p.end == expired && p.said != nil {
		p.seenMs = max(p.said.WallMs, e.Now.WallMs-reportTTL.Milliseconds())
	} else if l := s.Lifetime(e.Key); l != nil && p.end == running {
		silentMs := l.TTLMs - (l.DeadlineMs - s.ClockMs())
		p.seenMs, p.overdue = max(p.seenMs, nowMs-silentMs), silentMs > l.TTLMs/2
	}
	return p
}

func lastReport(e *fsm.Entry) *fsm.Value {
	if e.Now.Deleted && len(e.Earlier) > 0 {
		return history.Existing(e.Earlier[0])
	}
	return history.Existing(e.Now)
}

func oldestValue(e *fsm.Entry) *fsm.Value {
	if len(e.Earlier) == 0 {
		return e.Now
	}
	return e.Earlier[len(e.Earlier)-1]
}

func endingOf(v *fsm.Value) ending {
	switch {
	case !v.Deleted:
		return running
	case v.Reason == wire.ConsumerStopped:
		return stopped
	case v.Origin == fsm.OriginExpiry:
		return expired
	}
	return exited
}

// MayFollow reports whether the reports of a principal count for a prefix.
func MayFollow(s *fsm.State, principal, prefix string) bool {
	if principal == "" || !s.AccessControl() {
		return true
	}
	need, p := fsm.PrefixNeed(fsm.RightRead, prefix), s.Principal(principal)
	return p != nil && p.GrantFor(need.Right, need.Key) != nil
}

func firstOf[T any](all []T, most int) []T { return all[:min(len(all), most)] }

// version returns the keys that its last report is about.
func (p *process) version() version { return newVersion(p.Revision, p.Held) }

// lastHealthy returns the last keys with which it was healthy. Their revision is 0 if there are none.
func (p *process) lastHealthy() version { return newVersion(p.Running, p.RunningHeld) }

// hasTried reports whether a change may have made a difference to the process.
func (p *process) hasTried(change uint64) bool {
	return p.Tried == nil || newVersion(p.Tried.Revision, p.Tried.Held).has(change)
}

// hasStoppedWell reports whether it has stopped in good order, and was not sick then.
func (p *process) hasStoppedWell() bool { return p.end == stopped && !p.Sick }

// isUncured reports whether it is sick, or has been so and is trying again.
func (p *process) isUncured() bool {
	if p.State != wire.ConsumerTrying || p.Failed == 0 || !p.HasCheck {
		return p.Sick
	}
	checkFails := false
	for _, r := range p.history(anyValue) {
		if r.State != wire.ConsumerTrying {
			return r.Sick
		}
		checkFails = checkFails || r.CheckFailure != ""
	}
	return checkFails // the reports of failed checks have pushed the sickness out of the history
}

// hasFailingCheck reports whether its last report says that its health check has failed.
func (p *process) hasFailingCheck() bool { return p.Sick || p.CheckFailure != "" }

// failedCheck is for a process that is trying keys. It returns the detail of a check that has failed since its last
// result, or "". A further write doesn't clear that, although the next report lacks it.
func (p *process) failedCheck() string {
	mayHaveFailedCheck := func(v *fsm.Value) bool { return bytes.Contains(v.Data, []byte(`"checkFailure"`)) }
	if p.CheckFailure != "" || !slices.ContainsFunc(p.entry.Earlier, mayHaveFailedCheck) { // spares decoding most histories
		return p.CheckFailure
	}
	for _, r := range p.history(anyValue) {
		if r.State != wire.ConsumerTrying {
			break
		}
		if r.CheckFailure != "" {
			return oneLine(r.CheckFailure, maxReason)
		}
	}
	return ""
}

// isPassing reports whether it runs, and its latest health check is known to have passed. It may be trying newer keys.
func (p *process) isPassing() bool {
	switch {
	case p.end != running || !p.checksItself():
		return false
	case p.State == wire.ConsumerTrying:
		return p.Running != 0 && p.Failed == 0 && p.CheckFailure == ""
	}
	return p.State == wire.ConsumerHealthy
}

// rejectsKeys reports whether its latest refusal has another reason than its health check.
func (p *process) rejectsKeys() bool {
	return !p.isUncured() && (p.State == wire.ConsumerRefused || p.State == wire.ConsumerTrying && p.Failed != 0)
}

// countsAsSick reports whether it is sick, or has stopped in good order before it was cured.
func (p *process) countsAsSick() bool { return p.Sick || p.end == stopped && p.isUncured() }

// hasStoppedUnproven reports whether it has stopped in good order before its health check had any result.
func (p *process) hasStoppedUnproven() bool {
	return p.end == stopped && p.Running == 0 && p.State == wire.ConsumerTrying
}

// hasEndedSince reports whether the store has noticed its end at a revision or later.
func (p *process) hasEndedSince(revision uint64) bool {
	return p.end != running && p.entry.Now.Revision >= revision
}

// ranSince reports whether it was running at a revision, or later.
func (p *process) ranSince(revision uint64) bool {
	return p.end == running || p.hasEndedSince(revision)
}

// hasLostReports reports whether the store has forgotten its first reports.
func (p *process) hasLostReports() bool { return oldestValue(p.entry).Version > 1 }

// advancedAtMs returns when it last reported another state or other keys. A report of a failed check is neither.
func (p *process) advancedAtMs() int64 {
	atMs := p.entry.Now.WallMs
	if p.CheckFailure == "" || p.end != running {
		return atMs
	}
	for v, r := range p.history(anyValue) {
		if r.State != p.State || r.Revision != p.Revision || !slices.Equal(r.Held, p.Held) {
			break
		}
		atMs = v.WallMs
	}
	return atMs
}

// isAbsent reports whether another process may have taken its place.
func (p *process) isAbsent() bool { return p.end != running || p.overdue }

// earliestEndMs returns a time before which the process was still alive, even if there was an election.
func (p *process) earliestEndMs() int64 {
	fellSilent := p.end == expired || p.overdue
	if p.said == nil || !fellSilent {
		return p.seenMs
	}
	return max(p.seenMs-electionDelay.Milliseconds(), p.said.WallMs)
}

// latestEndMs returns a time after which the process was not alive, or else the present.
func (p *process) latestEndMs(nowMs int64) int64 {
	if p.end != running {
		nowMs = p.entry.Now.WallMs
	}
	if p.next != nil {
		return min(nowMs, p.next.startMs)
	}
	return nowMs
}

// livedUntilMs leaves out the time for which only the report of a killed process was left.
func (p *process) livedUntilMs(nowMs int64) int64 {
	if p.isAbsent() {
		return min(p.seenMs, p.latestEndMs(nowMs))
	}
	return p.latestEndMs(nowMs)
}

func (p *process) lifetime(nowMs int64) time.Duration {
	return time.Duration(p.latestEndMs(nowMs)-p.startMs) * time.Millisecond
}

// hasDiedTrying reports whether new keys have ended a process that had stayed up with all earlier ones.
func (p *process) hasDiedTrying() bool {
	return p.end.isCrash() && p.State == wire.ConsumerTrying && p.Revision > p.Failed && (p.Running != 0 || p.isUncured())
}

func anyValue(*fsm.Value) bool { return true }

// history yields those of its kept values that are wanted, each with its report, the newest first.
func (p *process) history(wanted func(*fsm.Value) bool) iter.Seq2[*fsm.Value, *wire.ConsumerReport] {
	return func(yield func(*fsm.Value, *wire.ConsumerReport) bool) {
		for _, v := range append([]*fsm.Value{p.entry.Now}, p.entry.Earlier...) {
			if v.Deleted || !wanted(v) {
				continue
			}
			r := &p.last.ConsumerReport
			if v != p.said {
				r = new(wire.ConsumerReport)
				if json.Unmarshal(v.Data, r) != nil {
					continue
				}
			}
			if !yield(v, r) {
				return
			}
		}
	}
}
