//go:build linux

package clients

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, a value that kills a program without a health check passes at its canary, or a short job holds a
// good value up. client/test has the details in simulated time.
func TestProbation(t *testing.T) {
	t.Parallel()
	node := startConfigNode(t)
	for language, program := range configPrograms {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			for name, story := range map[string]func(*configService, *consumer){
				"pass": passesAfterASecond, "exit": exitsWithoutPassing, "crash": crashesWithoutPassing,
			} {
				t.Run(name, func(t *testing.T) {
					s := newConfigService(t, node)
					s.program = program
					canary := s.startWith("good")
					s.awaitReport(canary, wire.ConsumerHealthy, 0)
					s.rollOut("new", "--bake", "10m") // so the values stay marked, whatever the canary reports
					s.expect(canary, "check", "new")
					story(s, canary)
				})
			}
			t.Run("short job", func(t *testing.T) {
				s := newConfigService(t, node)
				s.program = program
				passesAsShortJob(s)
			})
		})
	}
}

func passesAfterASecond(s *configService, p *consumer) {
	began := time.Now()
	p.says(s.t, "accept")
	s.expect(p, "change", "new")
	again := s.put("defaults/mode", "hidden") // the same document with another revision
	s.awaitReport(p, wire.ConsumerHealthy, again)
	if took := time.Since(began); took < time.Second {
		s.t.Errorf("it has passed after %s", took)
	}
	if slices.ContainsFunc(s.storedReports(), func(r wire.ConsumerReport) bool { return r.HasCheck }) {
		s.t.Error("it claims to have a health check")
	}
	s.stop(p, "new")
}

// The exit is orderly, but the new values may be its reason.
func exitsWithoutPassing(s *configService, p *consumer) {
	began := time.Now()
	p.says(s.t, "accept")
	s.expect(p, "change", "new")
	again := s.put("defaults/mode", "hidden") // the report about this shows that the listener has returned
	s.awaitRevision(p, again)
	s.stop(p, "new")
	if took := time.Since(began); took < time.Second && s.hasPassed() {
		s.t.Errorf("it has passed, but exited within %s: %+v", took, s.storedReports())
	}
}

// A job that never lives for a second must release the values with which it starts.
func passesAsShortJob(s *configService) {
	first := s.startWith("good")
	s.awaitReport(first, wire.ConsumerHealthy, 0)
	s.awaitRecord()
	s.stop(first, "good")
	harness.Await(s.t, "the leader sees that no job runs", func() bool {
		list := s.node.Send(s.t, "GET", wire.RouteKV+"?values=true&prefix="+wire.RolloutPrefix+s.root+"local/"+wire.CanaryRecordInfix, nil, nil)
		return strings.Contains(string(list.Body), "idleMs")
	})
	s.put("web/mode", "new")
	s.stop(s.startWith("new"), "new")
	if !s.hasPassed() {
		s.t.Errorf("it has stopped without a pass: %+v", s.storedReports())
	}
}

func crashesWithoutPassing(s *configService, p *consumer) {
	began := time.Now()
	p.says(s.t, "crash")
	s.expect(p, "change", "new")
	s.awaitEnd(p, false)
	if took := time.Since(began); took < time.Second && s.hasPassed() {
		s.t.Errorf("it has passed, but crashed within %s: %+v", took, s.storedReports())
	}
}

func (s *configService) awaitRevision(p *consumer, revision uint64) {
	s.t.Helper()
	harness.Await(s.t, p.name+" reports on the newest revision", func() bool {
		r := s.report(p)
		return r != nil && r.Revision >= revision
	})
}

// hasPassed reports whether a program has told the store that it runs the current web/mode.
func (s *configService) hasPassed() bool {
	written := s.node.Entry(s.t, s.root+"web/mode").Revision
	return slices.ContainsFunc(s.storedReports(), func(r wire.ConsumerReport) bool {
		return r.Running >= written && len(r.RunningHeld) == 0
	})
}

// storedReports returns each report that has reached the node through the gate, with a new lease or without.
func (s *configService) storedReports() (reports []wire.ConsumerReport) {
	for _, sent := range s.gate.recorded() {
		text := []byte(sent.Body)
		switch {
		case sent.Status/100 != 2:
			continue
		case strings.HasPrefix(sent.Line, "POST "+wire.RouteAcquire):
			var put wire.Value
			s.check(json.Unmarshal(text, &put))
			value, err := put.Bytes()
			s.check(err)
			text = value
		case !strings.HasPrefix(sent.Line, "PUT "):
			continue
		}
		var r wire.ConsumerReport
		s.check(json.Unmarshal(text, &r))
		reports = append(reports, r)
	}
	return reports
}
