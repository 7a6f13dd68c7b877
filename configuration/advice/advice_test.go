package advice_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/configuration/advice"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/shell"
)

type plainShell struct{}

func (plainShell) Advise(format string, args ...any) string { return shell.Command(format, args...) }

func unreadable(string) *wire.RolloutStatus { return nil }

// checkActions compares the codes and commands of the lines with an action.
func checkActions(t *testing.T, list advice.List, want ...string) {
	t.Helper()
	var got []string
	for _, a := range list {
		if a.Action != "" {
			got = append(got, strings.TrimSpace(a.Code+" "+strings.TrimPrefix(advice.Command(plainShell{}, a), "fencekv ")))
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the actions differ (-want +got):\n%s", diff)
	}
}

func failedCanary(revision uint64, keys ...string) wire.Canary {
	c := wire.Canary{
		Name: "web-1", State: wire.ConsumerRefused, Failing: true, Prefix: "app/", Revision: revision,
		Undo: []wire.Undo{{Prefix: "app/", Only: []uint64{revision}}},
	}
	for _, key := range keys {
		c.Keys = append(c.Keys, wire.CanaryKey{Key: key, Writes: []uint64{revision}})
	}
	return c
}

// If this fails, a lost connection or a missing right makes status offer to give a failed change to all consumers.
func TestNoAcceptIfStagesAreUnknown(t *testing.T) {
	s := &wire.RolloutStatus{Prefix: "app/web/", Causes: []wire.Cause{{
		Found: true, Consumers: 1, Suspects: []wire.SuspectChange{{Prefix: "app/", Revision: 7}},
		Rollout: &wire.RolloutRef{Prefix: "app/", Phase: wire.PhaseStuck, Revision: 7},
	}}}
	checkActions(t, advice.Causes(s, unreadable), "undo rollout abort app/ --revision 7")

	s.Overlapping = []wire.RolloutRef{{Prefix: "app/", Phase: wire.PhaseStuck, Revision: 7, ContinuedBy: "n2"}}
	checkActions(t, advice.Causes(s, unreadable), "inspect rollout status app/ --watch")
}

// If this fails, on-call learns only how to give a failed write to all, because a rollout of other keys is unfinished.
func TestFailedCanaryBesideRollout(t *testing.T) {
	for name, r := range map[string]*wire.Rollout{
		"baking":    {Phase: wire.PhaseBaking},
		"continued": {Phase: wire.PhaseStuck, ContinuedBy: "n2"},
		"stuck":     {Phase: wire.PhaseStuck},
	} {
		s := &wire.RolloutStatus{Prefix: "app/", State: wire.RolloutRefused, Rollout: r, Canaries: []wire.Canary{failedCanary(9, "app/a")}}
		if r.Phase == wire.PhaseStuck {
			s.State = wire.RolloutStuck
		}
		list := advice.ForStatus(s, unreadable)
		if code := list[0].Code; code != wire.AdviceFailed && code != wire.AdviceStuck {
			t.Errorf("%s: the advice begins with %q, so status would exit with 0", name, code)
		}
		text := strings.Join(advice.Lines(plainShell{}, list, strings.Clone), "\n")
		if !strings.Contains(text, "To return to the last good values: fencekv rollback app/ --only 9") {
			t.Errorf("%s: no rollback in\n%s", name, text)
		}
	}
}

// If this fails, the rollback beside a canary that may still pass undoes a colleague's harmless write.
func TestSecondCanaryIsSpared(t *testing.T) {
	first, second := failedCanary(7, "app/a"), failedCanary(9, "app/b")
	second.State, second.Second, second.OverFailure = wire.ConsumerTrying, true, true
	checkActions(t, advice.ForStatus(&wire.RolloutStatus{Prefix: "app/", Canaries: []wire.Canary{first, second}}, unreadable),
		"undo rollback app/ --only 7", "force rollout accept app/ --revision 7")
}

// If this fails, a script undoes a harmless write while its canary warms up.
func TestNoUndoWhileCanaryTries(t *testing.T) {
	first, second := failedCanary(7, "app/a"), failedCanary(9, "app/b")
	first.State, second.State, second.Second = wire.ConsumerTrying, wire.ConsumerTrying, true
	for _, first.Failing = range []bool{false, true} {
		var got, want []string
		for _, a := range advice.ForStatus(&wire.RolloutStatus{Prefix: "app/", Canaries: []wire.Canary{first, second}}, unreadable) {
			if command := advice.Command(plainShell{}, a); strings.Contains(command, "rollback") {
				got = append(got, a.Code+" "+command)
			}
		}
		if first.Failing {
			want = []string{"candidate fencekv rollback app/ --only=7"}
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("failing=%t (-want +got):\n%s", first.Failing, diff)
		}
	}
}

// If this fails, one bad default fills the terminal, or unrelated failures look like one.
func TestServicesWithTheSameChangesAreFolded(t *testing.T) {
	bad := wire.SuspectChange{Revision: 7, At: "then", Keys: []string{"all/size"}, Failing: 1, Undo: []wire.Undo{{Prefix: "all/", Only: []uint64{7}}}}
	s := &wire.RolloutStatus{}
	for _, prefix := range []string{"api/", "web/", "web/"} {
		s.Causes = append(s.Causes, wire.Cause{Prefix: prefix, Consumers: 1, NoUndo: "of this", Suspects: []wire.SuspectChange{bad}})
	}
	s.Causes = append(s.Causes, wire.Cause{Prefix: "db/", Consumers: 1, NoUndo: "of that"}, wire.Cause{Prefix: "job/", Consumers: 1, NoUndo: "of that"})
	want := []string{
		"3 consumers of 2 prefixes fail, and the cause is not known", "No undo is advised, because of this",
		"If you find that the change of all/size (then) is at fault, take it back: fencekv rollback all/ --only=7",
		"1 consumer of db/ fails, and the cause is not known", "No undo is advised, because of that",
		"1 consumer of job/ fails, and the cause is not known", "No undo is advised, because of that",
	}
	if diff := cmp.Diff(want, advice.Lines(plainShell{}, advice.Causes(s, unreadable), strings.Clone)); diff != "" {
		t.Errorf("the advice (-want +got):\n%s", diff)
	}
}

// If this fails, the advice for a harmless write gives a failed one to all consumers, or doesn't say that it does.
func TestNoAcceptOverFailure(t *testing.T) {
	first, second := failedCanary(7, "app/a"), wire.Canary{Prefix: "app/", Revision: 9, Second: true, OverFailure: true}
	first.FailedKeys, second.FailedKeys = []string{"app/a"}, []string{"app/a"}
	want := []string{
		"If you are sure that the values of app/a are good, give them to all consumers: fencekv rollout accept app/ --revision 7",
		"A later write can't be accepted, because that would also release what has failed: app/a. Repeat the write with --now, or roll the failed write back first",
	}
	got := advice.Lines(plainShell{}, advice.Accepting([]wire.Canary{first, second, second}), strings.Clone)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the advice (-want +got):\n%s", diff)
	}
}

// If this fails, the console gives all consumers one of several keys that work only together.
func TestOnlyOneKeyIsSpread(t *testing.T) {
	deleted, restored := failedCanary(7, "app/a"), failedCanary(7, "app/a")
	deleted.Keys[0].Deleted, restored.Restored = true, true
	for name, test := range map[string]struct {
		canaries []wire.Canary
		want     string
	}{
		"one key":                 {[]wire.Canary{failedCanary(7, "app/a")}, "app/a"},
		"one key in two services": {[]wire.Canary{failedCanary(7, "app/a"), failedCanary(7, "app/a")}, "app/a"},
		"two keys":                {[]wire.Canary{failedCanary(7, "app/a", "app/b")}, ""},
		"a key for each canary":   {[]wire.Canary{failedCanary(7, "app/a"), failedCanary(7, "app/b")}, ""},
		"a delete":                {[]wire.Canary{deleted}, ""},
		"a restore":               {[]wire.Canary{restored}, ""},
	} {
		if list := advice.Accepting(test.canaries); len(list) != 1 || list[0].Key != test.want {
			t.Errorf("%s: got %+v, want one line with the key %q", name, list, test.want)
		}
	}
}

// If this fails, the author of a blocked write is offered to spread somebody else's failed one.
func TestBlockedWriteGetsNoAccept(t *testing.T) {
	p := &wire.WriteProgress{State: wire.WriteBlocked, Canaries: []wire.Canary{failedCanary(7, "app/a")}}
	checkActions(t, advice.ForWrite("app/", p), "undo rollback app/ --only 7")
	checkActions(t, advice.ForWrite("app/b", p), "undo rollback app/ --only 7", "force")
	p.State = wire.WriteRefused
	checkActions(t, advice.ForWrite("app/", p), "undo rollback app/ --only 7", "force rollout accept app/ --revision 7")
}

// If this fails, the overview advises on a stuck rollout of which the node has not read the causes.
func TestListWithoutStatusOnlyPointsToIt(t *testing.T) {
	page := &wire.Rollouts{Trees: []wire.FollowedTree{{Prefix: "app/", State: wire.RolloutStuck, Counts: wire.ConsumerCounts{Refused: 1}}}}
	advice.AddToList(page, map[string]*wire.Rollout{"app/": {Prefix: "app/", Phase: wire.PhaseStuck, Revision: 7, Stage: &wire.Stage{}}}, unreadable)
	checkActions(t, page.Trees[0].Advice, "inspect rollout status app/", "option rollout abort app/ --revision 7")
}
