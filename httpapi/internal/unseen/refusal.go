package unseen

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	maxLayersOfReport = 64              // as many as rollouts consider
	bodyTimeout       = 2 * time.Second // a refusal waits this long for the report
)

// NoteRefusal remembers the caller of an acquire that has failed with err, if that was a report for which it
// lacks the right.
//
// Only the body names all layers. It is read only if the caller may read the last one, which the path names.
func (m *Memory) NoteRefusal(w http.ResponseWriter, c *call.Call, err error) {
	if !fsm.IsReport(c.Arg) || !isMissingRight(c, err) {
		return
	}
	// Without the copy, the memory would keep the whole URL.
	home := strings.Clone(c.Arg[len(wire.RolloutPrefix):strings.LastIndex(c.Arg, wire.ConsumerInfix)])
	p := m.rules().Principal(c.Who.Principal)
	counts := func(prefix string) bool { return fsm.ResourceProblem(prefix) == "" && isUnseen(p, layer{prefix, home}) }
	if !counts(home) {
		return
	}
	prefixes := readPrefixes(w, c)
	if !slices.Contains(prefixes, home) {
		prefixes = append(prefixes, home)
	}
	for _, prefix := range prefixes {
		if counts(prefix) {
			m.add(p.Name, layer{prefix, home})
		}
	}
}

// isMissingRight reports whether err refuses a known caller. An anonymous one is asked for a credential instead.
func isMissingRight(c *call.Call, err error) bool {
	if c.Who.Principal == fsm.Anonymous {
		return problem.Of(err).Code == wire.CodeUnauthenticated
	}
	return problem.Of(err).Code == wire.CodeForbidden
}

// readPrefixes returns those of the report in an acquire, or none if the body is no report.
func readPrefixes(w http.ResponseWriter, c *call.Call) []string {
	if c.Data == nil {
		c.BodyTimeout = min(c.BodyTimeout, bodyTimeout)
		if c.ReadBody(w, call.MaxJSONBody) != nil {
			return nil
		}
	}
	var value wire.Value
	if json.Unmarshal(c.Data, &value) != nil {
		return nil
	}
	var report wire.ConsumerReport
	if text, err := value.Bytes(); err != nil || json.Unmarshal(text, &report) != nil {
		return nil
	}
	return report.Prefixes[:min(len(report.Prefixes), maxLayersOfReport)]
}
