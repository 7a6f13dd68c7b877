package rollout

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/plans"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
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

// DropsStages reports whether an empty --stages turns the stages off. It may come from a variable that is not set.
func (r *Flags) DropsStages() bool { return r.On && r.flags.Changed("stages") && len(r.stages) == 0 }

// Describe returns the strategy in effect, in lines for people. Each rule ends with the name of its setting.
func (r *Flags) Describe() []string {
	if !r.On {
		return []string{"no rollout: the keys are written without stages, and without watching"}
	}
	reach := "all consumers at once"
	if len(r.stages) > 0 {
		reach = describeSize(r.stages[0])
		for _, size := range r.stages[1:] {
			reach += ", then " + cmp.Or(term.Mark(size == wire.StageEach, "one of each service"), size)
		}
		reach += ", then all"
	}
	afterEnd := "the change can fail"
	if r.repeats {
		afterEnd = "another tries the change"
	}
	lines := []string{
		reach + " (stages)",
		fmt.Sprintf("each stage must stay healthy for %s (bake)", r.bake),
		fmt.Sprintf("if a consumer ends silently, %s (repeat-trial)", afterEnd),
		fmt.Sprintf("the change is undone after %s without progress (rollout-timeout)", r.timeout),
	}
	if r.insists {
		lines = append(lines, fmt.Sprintf("at least %s must report (min-consumers)", term.CountOf(r.consumers, "consumer")))
	}
	if r.check != "" {
		lines = append(lines, "your command must succeed (--check)")
	}
	return lines
}

// describeSize says who gets the change in a stage of this size.
func describeSize(size string) string {
	if size == wire.StageEach {
		return "one consumer of each service"
	}
	return term.Printable(size) + " of the consumers"
}

// describeStage spells the size out, because most users have never written it.
func describeStage(s *wire.Stage) string {
	reach := "all consumers"
	if s.Number >= 1 && s.Number <= int64(len(s.Sizes)) {
		reach = describeSize(s.Sizes[s.Number-1])
	}
	return fmt.Sprintf("stage %d of %d: %s", s.Number, len(s.Sizes)+1, reach)
}

// isFromTarget reports whether a target has given a setting its value.
func (r *Flags) isFromTarget(setting string) bool { return r.target != "" && !r.flags.Changed(setting) }

// nameOf returns what messages call a setting.
func (r *Flags) nameOf(setting string) string {
	if r.isFromTarget(setting) {
		return "the target's " + setting
	}
	return "--" + setting
}

// advise returns a further line for a message, which says how to give a setting a value. That is written as in a
// target, so a list has brackets.
func (r *Flags) advise(when, setting, value string) string {
	if r.isFromTarget(setting) {
		return fmt.Sprintf("\n%s, put this line into %s:\n  %s: %s", when, term.Printable(r.target), setting, value)
	}
	value = strings.NewReplacer("[", "", "]", "", " ", "").Replace(value)
	return fmt.Sprintf("\n%s, pass --%s=%s", when, setting, value)
}

// advisePlainWrite says how to get a change to a fleet that is down.
const advisePlainWrite = "To store values while no consumer runs, pass --rollout=false once"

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
