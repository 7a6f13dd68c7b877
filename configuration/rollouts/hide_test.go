package rollouts_test

import (
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/scenario"
)

// If this fails, whoever has fewer rights is told something false, or misses something and isn't told so.
func TestRightsChangeNoFact(t *testing.T) {
	const failedChecks = `
trying web8 {"checkFailure":"503"}; healthy web9 {"checkFailure":"503"}`
	for seed := range *seeds {
		h := &randomHistory{Rand: rand.New(rand.NewPCG(seed, 1)), running: map[string]bool{}}
		text := h.write(60) + failedChecks
		scenario.Observe(t, text, func(s *fsm.State) {
			f := rollouts.Collect(s)
			whole := f.Status("cfg/web/", readsAll)
			shown := f.Status("cfg/web/", func(key string) bool { return strings.HasPrefix(key, "cfg/web/") })
			if diff := cmp.Diff(whole, shown, exceptMarked()...); diff != "" && !t.Failed() {
				t.Errorf("seed %d (-all rights +few rights):\n%s\n%s", seed, diff, text)
			}
		})
	}
}

// exceptMarked lets a field differ only if one side says that it is hidden.
func exceptMarked() []cmp.Option {
	isSameFailure := func(a, b string) bool { return a == b || a != "" && b != "" && (a == wire.Hidden || b == wire.Hidden) }
	isSameConsumer := func(a, b wire.Consumer) bool {
		ignored := []string{"Partial", "HiddenIn", "CheckFailure"}
		if a.HiddenIn+b.HiddenIn != "" {
			ignored = append(ignored, "Reason")
		}
		if a.Partial || b.Partial {
			ignored = append(ignored, "Held", "RunningHeld", "Tried")
		}
		return isSameFailure(a.CheckFailure, b.CheckFailure) && cmp.Equal(a, b, cmpopts.IgnoreFields(wire.Consumer{}, ignored...))
	}
	return []cmp.Option{
		cmp.Comparer(isSameConsumer),
		cmp.Comparer(func(a, b wire.Cause) bool {
			ignored := []string{"First"}
			if a.Hidden || b.Hidden {
				ignored = append(ignored, "Hidden", "Found", "Prefix", "Suspects", "Others", "Undo", "Rollout", "NoUndo")
			}
			return isSameConsumer(a.First, b.First) && cmp.Equal(a, b, cmpopts.IgnoreFields(wire.Cause{}, ignored...))
		}),
		cmp.Comparer(func(a, b wire.Canary) bool {
			if a.Prefix == "" || b.Prefix == "" {
				a.Prefix, a.Revision = b.Prefix, b.Revision
			}
			if a.MoreKeys != b.MoreKeys && int64(len(a.Keys))+a.MoreKeys == int64(len(b.Keys))+b.MoreKeys {
				a.Keys, a.MoreKeys = b.Keys, b.MoreKeys
			}
			if strings.HasPrefix(a.Failure, b.Failure) || strings.HasPrefix(b.Failure, a.Failure) { // without its details
				a.Failure = b.Failure
			}
			return reflect.DeepEqual(a, b)
		}),
		cmp.Comparer(func(a, b wire.Rollout) bool {
			if a.HiddenIn+b.HiddenIn != "" {
				a.Failure, a.HiddenIn = b.Failure, b.HiddenIn
			}
			return cmp.Equal(a, b)
		}),
		cmpopts.IgnoreFields(wire.Flapping{}, "HiddenIn"), cmpopts.IgnoreFields(wire.FailingChecks{}, "HiddenIn"),
		cmp.FilterPath(func(p cmp.Path) bool { return p.Last().String() == ".CheckFailure" }, cmp.Comparer(isSameFailure)),
	}
}
