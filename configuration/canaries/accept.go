package canaries

import (
	"slices"
	"strings"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// Spread has the failures that an accept would give to all consumers. An accept covers all writes under its prefix up to
// its revision, and not only the one that somebody means.
type Spread struct {
	Keys []string // in order

	// OverFailure says that one of them is earlier than the accepted write, and has not failed together with it.
	OverFailure bool
}

// SpreadOf returns the spread of an accept. all has the canaries of the services that follow keys under its prefix.
// One whose checks have only begun to fail counts too, because a second canary doesn't wait for more.
func SpreadOf(all []wire.Canary, prefix string, revision uint64) (spread Spread) {
	const restore = "" // it counts as a write of this key
	meant := map[string]bool{}
	for _, c := range all {
		if !c.Failing {
			continue
		}
		if c.Restored {
			spread.Keys = append(spread.Keys, restore)
			meant[restore] = meant[restore] || c.Revision == revision
		}
		for _, k := range c.Keys {
			if strings.HasPrefix(k.Key, prefix) && k.Writes[0] <= revision {
				spread.Keys = append(spread.Keys, k.Key)
				meant[k.Key] = meant[k.Key] || c.Revision == revision || slices.Contains(k.Writes, revision)
			}
		}
	}
	spread.OverFailure = slices.ContainsFunc(spread.Keys, func(key string) bool { return !meant[key] })
	spread.Keys = slices.DeleteFunc(sortedSet(spread.Keys), func(key string) bool { return key == restore })
	return spread
}

// accept names the arguments of one.
type accept struct {
	prefix   string
	revision uint64
}

// addSpread says what an accept of a canary's writes would spread. That may have failed in a service that isn't listed.
func (l *lister) addSpread(c *wire.Canary) {
	if c.Prefix == "" {
		return
	}
	a := accept{c.Prefix, c.Revision}
	spread, isKnown := l.spreads[a]
	if !isKnown {
		spread = SpreadOf(l.failingUnder(a.prefix), a.prefix, a.revision)
		l.spreads[a] = spread
	}
	c.OverFailure = spread.OverFailure
	for _, key := range spread.Keys {
		if len(c.FailedKeys) < maxListedKeys && l.mayRead(key) {
			c.FailedKeys = append(c.FailedKeys, key)
		} else {
			c.MoreFailedKeys++
		}
	}
}

// failingUnder returns at least one canary for each failure under a prefix, with all of its keys.
func (l *lister) failingUnder(prefix string) (all []wire.Canary) {
	seen := map[string]bool{} // many hosts fail alike
	for _, e := range l.stored {
		id := failureID(e.Now)
		isNewFailure := id != "" && !seen[id]
		isListed := l.described[l.decoded[e]] != nil // its record may be yet to hear of a failure
		if !isNewFailure && !isListed {
			continue
		}
		r := l.following(e, prefix)
		if r == nil {
			continue
		}
		seen[id] = true
		for _, c := range l.canariesOf(r) {
			c.Keys = nil
			for _, k := range c.tried {
				c.Keys = append(c.Keys, wire.CanaryKey{Key: k.key, Writes: slices.Sorted(slices.Values(k.writes))})
			}
			all = append(all, c.Canary)
		}
	}
	return all
}
