package keys

import (
	"slices"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const maxExtraBytes = fsm.MaxRequestIDBytes + fsm.MaxHolderBytes

// readTrial returns the trial that a dry run continues, or nil. Wrong sums only mislead their sender.
func readTrial(sent *wire.Trial, dryRun bool) (*fsm.Trial, error) {
	switch {
	case sent == nil:
		return nil, nil
	case !dryRun:
		return nil, problem.Invalid("trial", "is only for a dry run")
	case sent.ExtraBytes < 0 || sent.ExtraBytes > maxExtraBytes:
		return nil, problem.Invalid("trial.extraBytes", "must be 0 to %d", maxExtraBytes)
	case len(sent.Quotas) > fsm.MaxPolicies:
		return nil, problem.Invalid("trial.quotas", "are more than %d", fsm.MaxPolicies)
	}
	t := &fsm.Trial{ExtraBytes: sent.ExtraBytes, StoreBytes: sent.StoreBytes, Quotas: map[string]fsm.Usage{}}
	for prefix, more := range sent.Quotas {
		if wrong := fsm.ResourceProblem(prefix); wrong != "" {
			return nil, problem.Invalid("trial.quotas", "has a prefix that %s", wrong)
		}
		t.Quotas[prefix] = fsm.Usage{Keys: more.Keys, Bytes: more.Bytes}
	}
	return t, nil
}

func describeTrial(t *fsm.Trial) *wire.Trial {
	sent := &wire.Trial{ExtraBytes: t.ExtraBytes, StoreBytes: t.StoreBytes, Quotas: map[string]wire.Growth{}}
	for prefix, more := range t.Quotas {
		sent.Quotas[prefix] = wire.Growth{Keys: more.Keys, Bytes: more.Bytes}
	}
	return sent
}

// treesOf returns the prefixes of the trees with a schema that txn writes to.
func treesOf(state *fsm.State, txn *fsm.Txn) (prefixes []string) {
	for key := range fsm.Writes(txn) {
		for _, tree := range state.TreesOf(key) {
			prefixes = append(prefixes, tree.Prefix)
		}
	}
	slices.Sort(prefixes)
	return slices.Compact(prefixes)
}
