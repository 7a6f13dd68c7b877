package rollout

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/plans"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/internal/state/rollouts"
)

// StrategyFlags are the flags that a target can set, and that its saved plan carries. --check is not among them,
// because neither file may run a command.
var StrategyFlags = []string{"rollout", "stages", "bake", "repeat-trial", "rollout-timeout", "min-consumers"}

// Adopt gives the flags that are not on the command line the values of a target's strategy. It returns the names
// of those that are, with another value. Advice calls the target by the given name.
func (r *Flags) Adopt(s plans.Strategy, target string) (overruled []string, err error) {
	r.target = target
	_, r.insists = s["min-consumers"]
	for _, name := range slices.Sorted(maps.Keys(s)) {
		if !slices.Contains(StrategyFlags, name) {
			return nil, fmt.Errorf("the strategy has the unknown setting %+q\nUse the fencekv that saved the plan. Nothing was changed", name)
		}
		if r.flags.Changed(name) {
			continue
		}
		if err := setText(r.flags.Lookup(name), s[name]); err != nil {
			return nil, fmt.Errorf("the strategy's %s can't be %+q", name, s[name])
		}
	}
	for _, name := range StrategyFlags {
		flag := r.flags.Lookup(name)
		declared, isDeclared := s[name]
		if !isDeclared {
			declared = flag.DefValue
		}
		if flag.Changed && textOf(flag) != declared {
			overruled = append(overruled, name)
		}
	}
	return overruled, nil
}

// Strategy returns the settings in effect.
func (r *Flags) Strategy() plans.Strategy {
	s := plans.Strategy{}
	for _, name := range StrategyFlags {
		s[name] = textOf(r.flags.Lookup(name))
	}
	if !r.insists && !r.flags.Changed("min-consumers") {
		delete(s, "min-consumers")
	}
	return s
}

// HasTarget reports whether the strategy comes from a target, directly or through a saved plan.
func (r *Flags) HasTarget() bool { return r.target != "" }

// DropsStages reports whether an empty --stages turns the stages off. It may come from a variable that is not set.
func (r *Flags) DropsStages() bool { return r.On && r.flags.Changed("stages") && len(r.stages) == 0 }

// Describe returns the strategy in effect, for people.
func (r *Flags) Describe() string {
	if !r.On {
		return "no rollout: the keys are written without stages, and without watching"
	}
	parts := []string{"rollout to all at once"}
	if len(r.stages) > 0 {
		parts[0] = "rollout in stages " + strings.Join(r.stages, ",")
	}
	parts = append(parts, "bake "+r.bake.String(), term.Mark(!r.repeats, "no ")+"repeat-trial", "timeout "+r.timeout.String())
	if r.insists {
		parts = append(parts, fmt.Sprint("min-consumers ", r.consumers))
	}
	if r.check != "" {
		parts = append(parts, "with --check")
	}
	return strings.Join(parts, ", ")
}

// adviseLine returns a further line for an error, which says what to write into the target. Without one, it returns "".
func (r *Flags) adviseLine(when, line string) string {
	if !r.HasTarget() {
		return ""
	}
	return fmt.Sprintf("\n%s, put this line into %s:\n  %s", when, term.Printable(r.target), line)
}

// advisePlainApply says how to get a change to a fleet that is down.
func (r *Flags) advisePlainApply() string {
	if r.HasTarget() {
		return "To store values while no instance runs, pass --rollout=false once"
	}
	return rollouts.AdvicePlainApply
}

func textOf(flag *pflag.Flag) string {
	if list, isList := flag.Value.(pflag.SliceValue); isList {
		return strings.Join(list.GetSlice(), ",")
	}
	return flag.Value.String()
}

// setText is the reverse of textOf. The flag doesn't count as one on the command line.
func setText(flag *pflag.Flag, text string) error {
	if list, isList := flag.Value.(pflag.SliceValue); isList {
		return list.Replace(strings.FieldsFunc(text, func(c rune) bool { return c == ',' }))
	}
	return flag.Value.Set(text)
}
