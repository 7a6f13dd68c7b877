package doctor

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/shell"
	"github.com/fencekv/fencekv/internal/trouble"
)

// adviceFor returns all advice after a change of each node. A caller without grants is unknown.
func adviceFor(change func(*node), grants ...fsm.Grant) string {
	now := time.Unix(18e8, 0)
	nodes := healthy(now)
	for i := range nodes {
		change(&nodes[i])
	}
	if len(grants) > 0 {
		nodes[1].caller = &fsm.Principal{Grants: grants}
	}
	var all []string
	for _, c := range diagnose(nodes, now, shell.Command).Checks {
		all = slices.Concat(all, c.Advice)
	}
	return strings.Join(all, "\n")
}

func troubled(kind trouble.Kind) func(*node) {
	return func(n *node) { n.Status.Troubles = []wire.Trouble{{Kind: kind.Name, Advice: kind.Advice}} }
}

var namesRights = regexp.MustCompile(`needs the \S+ rights? on`)

// If this fails, the person on call is sent to a command that refuses them.
func TestAdviceNamesMissingRights(t *testing.T) {
	onCall := fsm.Grant{Prefix: "cfg/", Rights: fsm.RightRead | fsm.RightWrite | fsm.RightLock | fsm.RightAdmin}
	const calm = `change_state{prefix="s/",state="refused"} 0`
	for _, c := range []struct {
		want   string
		change func(*node)
	}{
		{`read right on "s/".`, measures(calm, `change_state{prefix="s/",state="stuck"} 1`, `change_state{prefix="cfg/",state="refused"} 1`)},
		{`read right on "s/".`, measures(calm, `consumers{prefix="s/",state="dropped"} 1`)},
		{`read right on "s/".`, measures(`refusal_causes{prefix="s/",state="found"} 1`)},
		{`read,write,lock rights on "s/".`, measures(`job_problem{lock="s/",problem="invalid"} 1`)},
		{`read right on "s/".`, measures(`job_problem{lock="s/job",problem="overdue"} 1`)},
		{`admin right on "s/".`, measures(`job_problem{lock="s/",problem="overrun"} 1`)},
		{"\nRaising the quota needs the admin right on the whole store.", measures(`prefix_keys{prefix="cfg/"} 5`, `prefix_keys_limit{prefix="cfg/"} 5`)},
		{"write right", filled(wire.Counts{Keys: 1}, &wire.Sizes{Keys: fullSize})},
		{"Setting a quota needs the admin right", filled(wire.Counts{Fences: 1}, &wire.Sizes{Fences: fullSize})},
		{"Changing the retention needs the admin right", filled(wire.Counts{}, &wire.Sizes{Retained: fullSize})},
		{"`fencekv locks revoke` needs the admin right", filled(wire.Counts{Waiters: 1}, &wire.Sizes{Waiters: fullSize})},
		{`Listing locks and fences needs the read right on "s/".`, measures(`prefix_lock_bytes{prefix="s/"} 5`, `prefix_lock_bytes_limit{prefix="s/"} 5`)},
		{"members right", func(n *node) { n.Status.Role, n.Status.LogWrites.TypicalUs = "leader", 60_000 }},
		{"members right", func(n *node) {
			n.Status.Level, n.Status.KnownLevel = 1, 2
			n.Status.Members = []wire.Member{{Name: "n1", Voter: true, KnownLevel: 2}, {Name: "n2", Voter: true, KnownLevel: 2}}
		}},
		{"members right", func(n *node) { n.Status.EncryptedTo = strings.TrimPrefix(n.Name, "n1") }},
		{"access right", func(n *node) { n.Member.Voter = n.Name == "n1" }},
		{"access right", expiring(wire.Expiry{})},
		{"restore,access rights", troubled(trouble.Unrestored)},
	} {
		if got := adviceFor(c.change, onCall); !strings.Contains(got, c.want) || !strings.Contains(got, "ask somebody") {
			t.Errorf("the person on call does not read %q in\n%s", c.want, got)
		}
		if got := adviceFor(c.change); !namesRights.MatchString(got) || strings.Contains(got, "ask somebody") {
			t.Errorf("an unknown caller reads\n%s", got)
		}
		open := func(n *node) {
			c.change(n)
			n.Status.AccessControl = false
		}
		if got := adviceFor(c.change, fsm.Grant{Rights: fsm.AllRights}) + adviceFor(open); namesRights.MatchString(got) {
			t.Errorf("callers who may do everything read\n%s", got)
		}
	}
	got := adviceFor(measures(`job_problem{lock="cfg/job",problem="overdue"} 1`), onCall)
	if !strings.Contains(got, "`fencekv locks ls cfg/ --jobs`") || strings.Contains(got, "ask somebody") {
		t.Errorf("the owner of a job reads\n%s", got)
	}
}

// If this fails, the advice for a new kind of trouble has a command, and does not say who may run it.
func TestTroublesDeclareTheirSteps(t *testing.T) {
	for _, kind := range trouble.Kinds() {
		if strings.Contains(kind.Advice, "`fencekv ") && !namesRights.MatchString(adviceFor(troubled(kind))) {
			t.Errorf("add %s to troubleSteps", kind.Name)
		}
	}
}
