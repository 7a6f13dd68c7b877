package consumers

import (
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
)

// warnOfExclude warns of each pattern that matches no key of t, but seems meant for one of those that the command
// gets. A refusal would let a new key keep a service from starting.
func (x *executor) warnOfExclude(t *client.Tree, passed []string) {
	if len(x.cfg.exclude) == 0 {
		return
	}
	var names []string
	for key := range t.Keys {
		names = append(names, x.cfg.namesOf(key)...)
	}
	for _, pattern := range x.cfg.exclude {
		if slices.ContainsFunc(names, trees.Patterns{pattern}.MatchSections) {
			continue
		}
		meant := trees.Respell(pattern, names, x.cfg.Prefix...)
		i := slices.IndexFunc(passed, func(key string) bool { return slices.ContainsFunc(x.cfg.namesOf(key), meant.MatchSections) })
		if i >= 0 {
			cli.Notef(x.app, "fencekv: warning: --exclude %q matches no key, so the command gets %s. To leave it out, write %s\n",
				pattern, term.Printable(passed[i]), meant.AsExclude())
		}
	}
}

// namesOf returns the name of a key under each prefix that has it.
func (c *execConfig) namesOf(key string) (names []string) {
	for _, prefix := range c.Prefix {
		if name, inside := strings.CutPrefix(key, prefix); inside {
			names = append(names, name)
		}
	}
	return names
}

// isChosen reports whether --keys and --exclude let the command have a key.
func (c *execConfig) isChosen(key string) bool {
	return slices.ContainsFunc(c.Prefix, func(prefix string) bool { return len(c.chosen([]string{key}, prefix)) > 0 })
}
