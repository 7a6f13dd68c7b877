package rollouts

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// report is a decoded report with printable texts. Requests share it, so it never changes.
type report struct {
	wire.ConsumerReport
	joined string // its prefixes
}

func newReport(r wire.ConsumerReport) *report {
	r.Name, r.Reason = oneLine(r.Name, maxName), oneLine(r.Reason, maxReason)
	r.CheckFailure = oneLine(r.CheckFailure, maxReason)
	r.Sick = r.Sick && r.State == wire.ConsumerRefused
	return &report{r, strings.Join(r.Prefixes, wire.LayerSeparator)}
}

// decodeReport is for the last report of a key. It returns nil if v is none.
func decodeReport(s *fsm.State, key string, v *fsm.Value) *report {
	return decodeOnce(s, slotID{key: key}, []*fsm.Value{v}, func() (*report, int) {
		var said wire.ConsumerReport
		if json.Unmarshal(v.Data, &said) != nil {
			return nil, 0
		}
		r := newReport(said)
		return r, r.size()
	})
}

// size returns about how much memory r takes.
func (r *report) size() int {
	words := 35 + 2*cap(r.Prefixes) + cap(r.Held) + cap(r.RunningHeld)
	if r.Tried != nil {
		words += cap(r.Tried.Held)
	}
	return 8*words + len(r.Name) + len(r.State) + len(r.Reason) + len(r.CheckFailure) + 2*len(r.joined)
}

func (r *report) serviceOf(author string) string { return author + wire.LayerSeparator + r.joined }

// storedReport is the last report of a key.
type storedReport struct {
	*report
	home, author string
	said         *fsm.Value // as in process
}

// readReport returns false if e is no report.
func readReport(s *fsm.State, e *fsm.Entry) (storedReport, bool) {
	home, ok := homeOf(e.Key)
	if !ok || !e.Now.Deleted && !e.Now.Leased { // an ordinary key would never end
		return storedReport{}, false
	}
	r := storedReport{home: home, said: lastReport(e)}
	if r.said == nil {
		r.report = newReport(wire.ConsumerReport{Name: e.Now.Holder, Prefixes: []string{r.home}})
		return r, true
	}
	r.report, r.author = decodeReport(s, e.Key, r.said), r.said.Sender()
	return r, r.report != nil
}

// mayHaveRefused reports whether any kept value of e may have "failed" above 0. That is rare, and decoding the
// history of every report would take most of the time of BenchmarkFleet's refusal.
func mayHaveRefused(e *fsm.Entry) bool {
	return mayHaveFailed(e.Now) || slices.ContainsFunc(e.Earlier, mayHaveFailed)
}

// mayHaveFailed allows for escapes and any case, as package json does.
func mayHaveFailed(v *fsm.Value) bool {
	const rest = `ailed"`
	for _, first := range []byte("fF") {
		for data := v.Data; ; {
			i := bytes.IndexByte(data, first)
			if i < 0 {
				break
			}
			data = data[i+1:]
			isName := bytes.EqualFold(firstOf(data, len(rest)), []byte(rest))
			if isName && !bytes.HasPrefix(data[len(rest):], []byte(":0")) {
				return true
			}
		}
	}
	return bytes.Contains(v.Data, []byte(`\u00`))
}

// healthyVersions returns the keys with which the kept reports of a process say that it has been healthy.
func (f *Fleet) healthyVersions(p *process) []version {
	values := append([]*fsm.Value{p.entry.Now}, p.entry.Earlier...)
	return decodeOnce(f.s, slotID{key: p.entry.Key, history: true}, values, func() (healthy []version, size int) {
		for _, r := range p.history(anyValue) {
			if r.Running != 0 {
				healthy = append(healthy, newVersion(r.Running, r.RunningHeld))
				size += 8 * cap(r.RunningHeld)
			}
		}
		return healthy, size + 32*cap(healthy)
	})
}
