//go:build linux

package fault

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
)

// In the log of a node, alarms say that it has ended by itself or that replicas differ. Excuses say that
// its disk has failed, that it got no time, or that an operator has removed it. An fsync is "not
// implemented" if strace ends in the middle of it.
var (
	alarms  = regexp.MustCompile(`^panic: |panic serving|fatal error|replicas differ|node stops|stopped: error`)
	excuses = regexp.MustCompile(`input/output error|no space left|read-only file system|function not implemented|stalled|=removed|start this node again`)

	hiddenCause = regexp.MustCompile(`rotate error|failed to (open|restore) snapshot.*input/output error`)
)

// saveLogs copies the logs of the nodes to the results.
func (r *run) saveLogs() {
	for _, n := range r.cluster.Nodes {
		log, err := os.ReadFile(n.Log)
		if err == nil {
			err = os.WriteFile(filepath.Join(*results, n.Name+".log"), log, 0o600)
		}
		if err != nil {
			r.t.Error(err)
		}
	}
}

// checkLogs fails the run if a node has ended without an excuse. The restart would hide that.
func (r *run) checkLogs() {
	for _, n := range r.cluster.Nodes {
		log, err := os.ReadFile(n.Log)
		if err != nil {
			r.t.Error(err)
		}
		failed := false // its disk, since the process has started. Libraries don't always name that cause
		for line := range strings.Lines(string(log)) {
			failed = failed && !strings.Contains(line, "serving clients") || hiddenCause.MatchString(line)
			if alarms.MatchString(line) && !excuses.MatchString(line) && !failed {
				r.fail("%s has logged: %s", n.Name, line)
			}
		}
	}
}

// checkTokens fails the run if two requests of any histories got the same token.
func (r *run) checkTokens(h *history) {
	for _, e := range h.Events {
		if e.Call.Op != opAcquire || e.Answer.Lease == "" {
			continue
		}
		if first, _ := r.tokens.LoadOrStore(e.Answer.Token, e.Call.ID); first != e.Call.ID {
			r.fail("%s and %s both got the token %d", first, e.Call.ID, e.Answer.Token)
		}
	}
}

// fail fails the run, and says why in its report.
func (r *run) fail(format string, args ...any) {
	r.t.Errorf(format, args...)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.problems = append(r.problems, fmt.Sprintf(format, args...))
}

// check checks a history. If it is wrong, it is kept.
func (r *run) check(h *history) {
	result := h.check(checkLimit)
	if result == porcupine.Ok {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.checked += len(h.Events)
		return
	}
	dir, id := *results, strings.TrimSuffix(h.Prefix, "/")
	if dir == "" {
		dir = os.TempDir()
	}
	path := filepath.Join(dir, fmt.Sprintf("history-%d-%s.json", *seed, id))
	if err := h.save(path); err != nil {
		r.t.Error(err)
	}
	v := violation{ID: id, Command: "go test ./test/fault -run History -args -history " + path, Text: "the time was too short to check it"}
	from, to := h.span()
	if result == porcupine.Illegal {
		text, wrong := h.explain()
		if v.Text = text; wrong != nil {
			from, to = wrong.Begin, wrong.End
		}
	}
	v.from, v.to = time.Duration(from)*time.Microsecond, time.Duration(to)*time.Microsecond
	r.t.Errorf("%s\n%s\nto check it again: %s", path, v.Text, v.Command)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.violations = append(r.violations, v)
}

// finish fails the test if the run proves too little, and writes the report.
func (r *run) finish() {
	r.checkLogs()
	if least := leastRate * len(r.seconds); r.checked < least {
		r.fail("the run has seen too little: %d calls were checked, and it needs %d", r.checked, least)
	}
	for _, name := range r.missing() {
		r.fail("the run has seen too little of this: %s", name)
	}
	for _, kind := range r.kinds() {
		r.t.Logf("%-30s %4d times, %4d with effect", kind.Name, kind.Times, kind.Felt)
	}
	r.t.Logf("%d calls checked: %v", r.checked, r.counts)
	if *results != "" {
		path := filepath.Join(*results, "report.html")
		if err := r.writeReport(path); err != nil {
			r.t.Error(err)
		}
		r.t.Log("report: ", path)
	}
}

// TestHistory checks a history again that an earlier run has kept.
func TestHistory(t *testing.T) {
	if *file == "" {
		t.Skip("needs -args -history FILE")
	}
	h, err := loadHistory(*file)
	if err != nil {
		t.Fatal(err)
	}
	if result := h.check(checkLimit); result != porcupine.Ok {
		text, _ := h.explain()
		t.Fatalf("%s\n%s", result, text)
	}
}
