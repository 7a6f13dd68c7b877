package rollouts

import (
	"cmp"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// This file says which keys a consumer lacks, and why. It changes no verdict.

// maxNamedKeys is how many keys a response names for one change or one lack.
const maxNamedKeys = 3

// CanaryHold says why the canaries of a service keep a write from the process with a report key. It returns
// wire.LackCanary, wire.LackRefused, or "" if they don't.
type CanaryHold func(sender string, layers []string, report string, write uint64) string

var whyLacked = map[string]string{
	wire.LackCanary:  "waits for a canary",
	wire.LackStage:   "waits for its stage",
	wire.LackRefused: "refused",
	wire.LackPending: "not taken yet",
	wire.LackSilent:  "has stopped reporting",
}

// lackedWrite is the newest write of a key.
type lackedWrite struct {
	write
	wallMs int64
}

// findLacks returns wire.Consumer.Lacks. hold may be nil.
func (sc *scope) findLacks(r *row, mayRead viewer, hold CanaryHold) (lacks []wire.Lack) {
	p := r.newest()
	keys := p.version()
	if p.State == wire.ConsumerRefused && !p.Sick { // unlike a refusal, a failed check doesn't bring the previous values back
		keys = p.lastHealthy()
	}
	mayRun := p.end == running || r.state == wire.ConsumerDropped
	isCurrent := len(keys.held) == 0 && keys.revision >= sc.changesUnder(sc.prefix).newest
	if !mayRun || isCurrent || keys.revision == 0 || sc.isForeign(p) {
		return nil
	}
	cases := map[uint64]string{}
	for _, w := range sc.lackedIn(r.prefixes, keys) {
		if !mayRead(w.key) {
			continue
		}
		if cases[w.revision] == "" {
			cases[w.revision] = sc.whyLacks(p, w.revision, hold)
		}
		n := slices.IndexFunc(lacks, func(l wire.Lack) bool { return l.Case == cases[w.revision] })
		if n < 0 {
			n, lacks = len(lacks), append(lacks, wire.Lack{Case: cases[w.revision], Why: whyLacked[cases[w.revision]], At: wire.FormatTime(w.wallMs)})
		}
		if l := &lacks[n]; len(l.Keys) < maxNamedKeys {
			l.Keys = append(l.Keys, w.key)
		} else {
			l.MoreKeys++
		}
	}
	return lacks
}

func (sc *scope) whyLacks(p *process, write uint64, hold CanaryHold) string {
	isStaged := func(r *rollout) bool { return r.Revision == write && p.Stages && r.excludes(p) }
	switch {
	case p.end != running:
		return wire.LackSilent
	case p.version().has(write):
		return wire.LackRefused
	case slices.ContainsFunc(sc.unfinishedAround(p.layers...), isStaged):
		return wire.LackStage
	case hold != nil && p.Stages:
		return cmp.Or(hold(p.author, p.last.Prefixes, p.entry.Key, write), wire.LackPending)
	}
	return wire.LackPending
}

// lackedIn returns the writes under the prefix of the scope that would give a version of some layers other values,
// the newest first.
func (sc *scope) lackedIn(layers []string, in version) []lackedWrite {
	id := lackedID{sc.prefix, strings.Join(layers, wire.LayerSeparator), sc.past.lastWriteUpTo(layers, in.revision), encodeRevisions(in.held)}
	if all, known := sc.lacked[id]; known {
		return all
	}
	var all []lackedWrite
	for _, layer := range layers {
		for _, w := range sc.past.writtenAfter(max(layer, sc.prefix), in.complete()) {
			now := sc.past.valueIn(w.key, version{revision: sc.s.Revision()})
			old, isKnown := sc.past.lookUp(w.key, in)
			if now != nil && !in.has(now.Revision) && (!isKnown || history.Differ(old, now)) {
				all = append(all, lackedWrite{write{w.key, now.Revision}, now.WallMs})
			}
		}
	}
	slices.SortFunc(all, func(a, b lackedWrite) int {
		return cmp.Or(cmp.Compare(b.revision, a.revision), strings.Compare(a.key, b.key))
	})
	sc.lacked[id] = slices.Compact(all) // one layer may lie within another
	return sc.lacked[id]
}

// lackedID names a result of lackedIn, which most consumers share.
type lackedID struct {
	prefix, layers string
	revision       uint64
	held           string
}
