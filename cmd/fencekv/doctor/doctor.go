// Package doctor checks a cluster from outside, and says what to do about each problem.
//
// Examine first collects the facts, and then runs the checks, which only look at those facts. A check
// passes only if it has seen every node. It fails if clients or data are at risk now, and warns if
// there is still time.
package doctor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/survey"
	"github.com/fencekv/fencekv/configuration/advice"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Result is how a check ended.
type Result string

// The results, from best to worst.
const (
	Pass Result = "pass"
	Part Result = "part" // the check found no problem, but did not see every node
	Skip Result = "skip" // it saw no node
	Warn Result = "warn"
	Fail Result = "fail"
)

func worse(a, b Result) Result {
	if order := []Result{Pass, Part, Skip, Warn, Fail}; slices.Index(order, a) > slices.Index(order, b) {
		return a
	}
	return b
}

// Report is the outcome of all checks.
type Report struct {
	Result Result  `json:"result"` // the worst of the checks; Part and Skip count as Warn
	Checks []Check `json:"checks"`

	Protections []Protections `json:"protections,omitempty"`
	Notes       []Note        `json:"notes,omitempty"`
}

// Check is the outcome of one check.
type Check struct {
	Name      string   `json:"name"`
	Result    Result   `json:"result"`
	Findings  []string `json:"findings"`
	Advice    []string `json:"advice,omitempty"`
	Unchecked []string `json:"unchecked,omitempty"` // nodes on which it could not be made
}

// add records a problem. If its advice needs a right, also call facts.needs.
func (c *Check) add(result Result, advice, format string, args ...any) {
	c.Result = worse(c.Result, result)
	c.Findings = append(c.Findings, fmt.Sprintf(format, args...))
	c.advise(advice)
}

// advise adds advice. If that fits several problems, it appears once.
func (c *Check) advise(advice string) {
	if advice != "" && !slices.Contains(c.Advice, advice) {
		c.Advice = append(c.Advice, advice)
	}
}

// node is what the doctor knows of one node.
type node struct {
	*survey.Node
	ready   bool
	commits bool   // another member was ready at its address
	series  series // nil if it has not sent its metrics

	caller *fsm.Principal        // nil if it has not said who asks
	unseen []wire.UnseenConsumer // that it has named

	readStatus advice.Reader // nil unless it is ready, and the report may have more than the right metrics shows
}

// CommandFormat builds a command like shell.Command. It may add the flags that reach the examined cluster.
type CommandFormat func(format string, args ...any) string

// facts are all that the checks see.
type facts struct {
	nodes  []node
	strays []node // see survey.Node.Stray
	seen   []node // those nodes with a Status that the check can use
	now    time.Time
	format CommandFormat

	gaps       []gap // in the advice of the check, see needs
	firewalled bool  // some voters that can't be asked must be running
}

// Advise returns a command that talks to the cluster, in backticks. Its arguments are quoted for a shell.
func (f *facts) Advise(format string, args ...any) string {
	return "`" + f.format(format, args...) + "`"
}

// asked returns the nodes and the stray addresses.
func (f *facts) asked() []node { return slices.Concat(f.nodes, f.strays) }

// commits reports whether the cluster commits writes. One ready member proves it.
func (f *facts) commits() bool {
	return slices.ContainsFunc(f.nodes, func(n node) bool { return (n.ready || n.commits) && n.Member != nil })
}

// Examine checks the nodes of a survey, and updates their status.
func Examine(ctx context.Context, surveyed []*survey.Node, format CommandFormat) *Report {
	nodes := probe(ctx, surveyed)
	survey.Each(surveyed, func(i int, _ *survey.Node) { nodes[i].readCallersView(ctx) })
	return diagnose(nodes, time.Now(), format)
}

// probe collects the facts that the right metrics shows.
func probe(ctx context.Context, surveyed []*survey.Node) []node {
	nodes := make([]node, len(surveyed))
	for i, n := range surveyed {
		nodes[i].Node = n
	}
	survey.Each(surveyed, func(i int, n *survey.Node) {
		// The probe makes an idle cluster commit an entry. So the next status has a recent log write.
		answer, err := n.Get(ctx, wire.RouteReady)
		nodes[i].ready = err == nil && answer.Code == http.StatusOK
		nodes[i].commits = errors.Is(err, survey.ErrOtherNode) && n.Commits(ctx)
		if n.Refresh(ctx); n.Status != nil {
			nodes[i].series = readSeries(ctx, n)
		}
	})
	return nodes
}

// readCallersView adds the facts that depend on the caller's other rights.
func (n *node) readCallersView(ctx context.Context) {
	if n.ready {
		n.readStatus = func(prefix string) *wire.RolloutStatus { return readStatus(ctx, n.Node, prefix) }
	}
	if n.Status == nil || !n.Status.AccessControl {
		return
	}
	if n.ready { // otherwise it would wait for a leader
		n.caller = readCaller(ctx, n.Node)
	}
	if len(n.series.unseenPrefixes()) > 0 {
		n.unseen = readUnseen(ctx, n.Node)
	}
}

// readJSON decodes a response into v, and reports whether it could.
func readJSON(ctx context.Context, n *survey.Node, target string, v any) bool {
	answer, err := n.Get(ctx, target)
	return err == nil && answer.Code == http.StatusOK && json.Unmarshal(answer.Body, v) == nil
}

func diagnose(asked []node, now time.Time, format CommandFormat) *Report {
	var nodes, strays []node
	for _, n := range asked {
		if n.Stray {
			strays = append(strays, n)
		} else {
			nodes = append(nodes, n)
		}
	}
	report := &Report{Result: Pass, Notes: notesOf(nodes)}
	for _, n := range nodes {
		report.Protections = append(report.Protections, protectionsOf(n))
	}
	for _, check := range []struct {
		name   string
		usable func(*wire.Status) bool
		run    func(*Check, *facts) (fine string) // adds the problems, and returns what to say if there are none
	}{
		{"quorum", hasFormed, checkQuorum},
		{"disk-latency", hasFormed, checkDiskLatency},
		{"disk-space", hasFormed, checkDiskSpace},
		{"size", hasState, checkSize},
		{"clock", hasFormed, checkClock},
		{"lag", hasFormed, checkLag},
		{"certificates", hasFormed, checkCertificates},
		{"credentials", hasState, checkCredentials},
		{"backups", hasState, checkBackups},
		{"versions", hasFormed, checkVersions},
		{"protection", hasState, checkProtection},
		{"changes", hasState, checkChanges},
		{"jobs", hasState, checkJobs},
		{"quotas", hasState, checkQuotas},
		{"troubles", func(*wire.Status) bool { return true }, checkTroubles},
	} {
		f := &facts{nodes: nodes, strays: strays, now: now, format: format}
		var unseen []string
		for _, n := range nodes {
			if n.Status != nil && check.usable(n.Status) {
				f.seen = append(f.seen, n)
			} else {
				unseen = append(unseen, n.String())
			}
		}
		c := Check{Name: check.name, Result: Pass, Unchecked: unseen}
		switch fine := check.run(&c, f); {
		case len(unseen) > 0 && c.Result == Pass:
			c.Result, c.Findings = Skip, []string{"No node could be checked."}
			if len(f.seen) > 0 {
				c.Result, c.Findings = Part, []string{fmt.Sprintf("Found no problem on %d of %d nodes.", len(f.seen), len(nodes))}
			}
			report.Result = worse(report.Result, Warn)
		case c.Result == Pass:
			c.Findings = []string{fine}
		}
		f.explainGaps(&c)
		report.Result = worse(report.Result, c.Result)
		report.Checks = append(report.Checks, c)
	}
	return report
}

func hasFormed(s *wire.Status) bool { return s.Role != "forming" }

// hasState is false for a node that waits for a leader before it can apply its log. Its status
// describes an empty store without access control.
func hasState(s *wire.Status) bool { return s.AppliedIndex > 0 }
