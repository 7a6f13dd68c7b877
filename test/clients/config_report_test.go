//go:build linux

package clients

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/stall"
)

// If this fails, a real node refuses the updates of a report, a dead program's report never ends, or rollouts lose
// sight of a program after a restore. Package contract has the timing.
func TestReportLease(t *testing.T) {
	s := newConfigService(t, startConfigNode(t))
	var programs []*consumer
	for _, language := range []string{"Go", "Java", "JavaScript", "Python"} {
		s.program = configPrograms[language]
		programs = append(programs, s.startWith("good"))
	}
	allChangeTo := func(mode string, revision uint64) {
		t.Helper()
		for _, p := range programs {
			p.says(s.t, "accept") // in advance, because the others wait for the canary
		}
		for _, p := range programs {
			s.expect(p, "check", mode)
			s.expect(p, "change", mode)
			s.awaitReport(p, wire.ConsumerHealthy, revision)
		}
	}
	for _, p := range programs {
		s.awaitReport(p, wire.ConsumerHealthy, 0)
	}
	backup := filepath.Join(t.TempDir(), "backup")
	s.run("", "backup", backup)(0, "")

	// If the machine stalls, a renewal can be late. Then a new lease is right.
	var changes int
	s.check(stall.Retry(t, stall.Noticeable, func() error {
		before := s.reportTokens()
		changes++
		mode := fmt.Sprint("next", changes)
		allChangeTo(mode, s.put("web/mode", mode))
		if diff := cmp.Diff(before, s.reportTokens()); diff != "" {
			return fmt.Errorf("reports have taken new leases for a change (-before +after):\n%s", diff)
		}
		return nil
	}))

	s.run("", "restore", backup, "--yes")(0, "")
	allChangeTo("good", 0)
	allChangeTo("restored", s.put("web/mode", "restored"))
	if tokens := s.reportTokens(); len(tokens) != len(programs) {
		t.Errorf("%d programs have the reports %v", len(programs), tokens)
	}
	for _, p := range programs {
		s.stop(p, "restored")
		_ = p.cmd.Wait() // TestLife checks the exit code
		if log := fmt.Sprint(p.cmd.Stderr); strings.Contains(log, "token") {
			t.Errorf("%s has warned of a refused update: %s", p.name, log)
		}
	}
}

// reportTokens returns the token of each report by its key, and checks that they all end with a lease.
func (s *configService) reportTokens() map[string]uint64 {
	s.t.Helper()
	tokens := map[string]uint64{}
	list := s.node.Send(s.t, "GET", wire.RouteKV+"?prefix="+wire.RolloutPrefix+s.root+"local/"+wire.ConsumerInfix, nil, nil)
	for _, key := range harness.Decode[wire.List](s.t, list).Keys {
		if !key.Leased || key.Token == 0 {
			s.t.Errorf("a report has no lease: %+v", key)
		}
		tokens[key.Key] = key.Token
	}
	return tokens
}
