//go:build linux

package clients

import (
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a program keeps half of a bad change after its undo, and counts as healthy. Or its listener goes back
// to values that it has changed itself, and lacks a password that it took out. The programs then print "reuse".
func TestFailedListener(t *testing.T) {
	t.Parallel()
	node := startConfigNode(t)
	for language, program := range configPrograms {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			s := newConfigService(t, node)
			s.program = program
			restoresListener(s)
		})
	}
}

func restoresListener(s *configService) {
	p := s.startWith("good")
	failsHalfway := func(verdict, previous string) (blamed uint64) {
		s.t.Helper()
		revision := s.put("web/mode", "bad")
		s.checks(p, "bad", verdict)
		s.expect(p, "change", "bad")
		s.changes(p, previous)
		return s.awaitReport(p, wire.ConsumerRefused, revision).Failed
	}

	// The listener has the previous values before the undo, which then calls nobody.
	failsHalfway("fail 1", "good")
	s.awaitReport(p, wire.ConsumerHealthy, s.put("web/mode", "good"))

	// If it fails with those too, the undo calls it again, and only once.
	bad := failsHalfway("fail 2", "good")
	undone := s.put("web/mode", "good")
	s.checks(p, "good", "fail 1")
	s.expect(p, "change", "good")
	if r := s.awaitReport(p, wire.ConsumerRefused, undone); r.Failed != bad {
		s.t.Errorf("it blames revision %d, want %d", r.Failed, bad)
	}

	// So does a write that changes none of its values.
	hidden := s.put("defaults/mode", "hidden")
	s.changes(p, "good")
	s.awaitReport(p, wire.ConsumerHealthy, hidden)

	// A correction needs no undo before it. After it, the listener gets only real changes again.
	failsHalfway("fail 2", "good")
	s.put("web/mode", "next")
	s.changes(p, "next")
	s.awaitReport(p, wire.ConsumerHealthy, s.put("defaults/mode", "hidden again"))

	// Going back after a second bad change also ends the refusal at the undo.
	failsHalfway("fail 2", "next")
	worse := s.put("web/mode", "worse")
	s.checks(p, "worse", "fail 1")
	s.expect(p, "change", "worse")
	s.changes(p, "next")
	s.awaitReport(p, wire.ConsumerRefused, worse)
	s.awaitReport(p, wire.ConsumerHealthy, s.put("web/mode", "next"))

	// If the check now fails with the previous document, the listener still goes back, to the value that it has had.
	bad = s.put("web/mode", "bad")
	s.checks(p, "bad", "fail 1")
	s.expect(p, "change", "bad")
	s.checks(p, "next", "no")
	s.expect(p, "reuse", "next")
	s.awaitReport(p, wire.ConsumerRefused, bad)
	s.awaitReport(p, wire.ConsumerHealthy, s.put("web/mode", "next"))
	s.stop(p, "next")
}
