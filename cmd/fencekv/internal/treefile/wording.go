package treefile

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
)

// Wording names settings in messages. With a target they are its lines, and their flags would be refused.
type Wording struct{ hasTarget bool }

func (f *Flags) wording() Wording { return Wording{f.Target != ""} }

// Name returns a text such as --prune, or the target's "prune".
func (w Wording) Name(setting string) string {
	if w.hasTarget {
		return fmt.Sprintf("the target's %q", setting)
	}
	return "--" + setting
}

// Set returns what gives a setting a value. The value is empty for a boolean.
func (w Wording) Set(setting, value string) string {
	if w.hasTarget {
		return fmt.Sprintf(`"%s: %s" in the target`, setting, cmp.Or(value, "true"))
	}
	return strings.TrimSpace("--" + setting + " " + value)
}

// SetForApply is Set for a boolean, in a message that other commands print too.
func (w Wording) SetForApply(setting string) string {
	return term.Mark(!w.hasTarget, "apply ") + w.Set(setting, "")
}

// NamePattern is Name for one pattern of exclude.
func (w Wording) NamePattern(pattern string) string {
	return fmt.Sprintf("%s %s%q", w.Name("exclude"), term.Mark(w.hasTarget, "pattern "), pattern)
}

// Patterns returns what to write instead of a pattern of exclude.
func (w Wording) Patterns(p trees.Patterns) string {
	if !w.hasTarget {
		return p.AsExclude()
	}
	var quoted []string
	for _, pattern := range p {
		quoted = append(quoted, fmt.Sprintf("%q", pattern))
	}
	return strings.Join(quoted, ", ")
}
