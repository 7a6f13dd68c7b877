package rollouts

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/document"
)

// This file says why a write doesn't reach consumers that have not failed: they are silent, a later layer overrides
// it, or it has been replaced.

// maxUnreached limits the silent consumers and the layers that a summary names.
const maxUnreached = 5

// isOverridden reports whether later layers override each key of the write that a process follows. It notes those
// layers in w.overriders.
func (w *spread) isOverridden(f *Fleet, of *service, p *process) bool {
	if !p.Stages || len(of.layers) < 2 { // only with stages are its prefixes layers
		return false
	}
	id := fmt.Sprint(of.name, p.version())
	result, known := w.overrides[id]
	if known {
		return result
	}
	// An override counts if the process has it, and will keep it. Otherwise its next report tells.
	next := version{w.s.Revision(), p.version().held}
	result = true
	for _, k := range w.followedBy(of) {
		layer := findOverrider(&f.past, k.Entry, of.layers, next)
		if layer == "" || findOverrider(&f.past, k.Entry, of.layers, p.version()) == "" {
			result = false
			continue
		}
		w.overriders[layer] = w.overriders[layer] || w.mayRead.mayReadAll(layer) || w.mayRead(p.entry.Key)
	}
	w.overrides[id] = result
	return result
}

// findOverrider returns the last layer that keeps a key out of the document of a version, or "" if the key is used.
func findOverrider(p *past, e *fsm.Entry, layers []string, in version) (overrider string) {
	for n, layer := range layers {
		name, isInside := strings.CutPrefix(e.Key, layer)
		if !isInside {
			continue
		}
		own := document.Key{Name: name, Kind: e.Now.Kind}
		overrider = ""
		for _, later := range layers[n+1:] {
			_, origins := document.Merge([][]document.Key{{own}, rivalsOf(p, own, later, in)})
			if origin, isKept := origins[name]; !isKept || origin != 0 {
				overrider = later
			}
		}
		if overrider == "" {
			return ""
		}
	}
	return overrider
}

// rivalsOf returns the keys of a layer that have the name of k, or of a section above it, or that are below it.
func rivalsOf(p *past, k document.Key, layer string, in version) (rivals []document.Key) {
	names := append(k.Above(), k.Name)
	for e := range history.ScanEntries(p.s, layer+k.Name+"/") {
		names = append(names, strings.TrimPrefix(e.Key, layer))
	}
	for _, name := range names {
		v := history.Existing(p.valueIn(layer+name, in))
		if v != nil && !v.Leased && !document.IsJobRecord(v.ContentType) {
			rivals = append(rivals, document.Key{Name: name, Data: v.Data, ContentType: v.ContentType, Kind: v.Kind})
		}
	}
	return rivals
}

func (w *spread) addUnreached(p *wire.WriteProgress) {
	p.Silent, p.Overridden = int64(len(w.silent)), int64(w.overridden)
	for _, c := range firstOf(w.silent, maxUnreached) {
		p.LastSeen = append(p.LastSeen, wire.LastSeen{Name: c.Name, At: wire.FormatTime(c.seenMs), AgoMs: max(w.nowMs-c.seenMs, 0)})
	}
	for _, layer := range slices.Sorted(maps.Keys(w.overriders)) {
		if w.overriders[layer] && len(p.OverriddenBy) < maxUnreached {
			p.OverriddenBy = append(p.OverriddenBy, layer)
		}
	}
	for _, k := range w.keys {
		// A key that nobody follows can change without harm.
		if v := k.replacedBy; v != nil && w.isFollowed(k) {
			p.ReplacedBy = &wire.Replacement{Revision: v.Revision, At: wire.FormatTime(v.WallMs)}
			if w.mayRead(k.Key) {
				p.ReplacedBy.Key, p.ReplacedBy.Author, p.ReplacedBy.Person = k.Key, v.Author, personOf(v)
				w.replacer = cmp.Or(personOf(v).As(v.Author), v.Holder)
			}
			return
		}
	}
}

func (w *spread) isFollowed(k writtenKey) bool {
	for _, keys := range w.keysOf {
		if slices.ContainsFunc(keys, func(followed writtenKey) bool { return followed.Key == k.Key }) {
			return true
		}
	}
	return false
}

// describeReplacement returns a sentence and a space, or "" for nil.
func (w *spread) describeReplacement(r *wire.Replacement) string {
	if r == nil {
		return ""
	}
	who := cmp.Or(oneLine(w.replacer, maxName), "Another write")
	return fmt.Sprintf("%s has replaced the value of %s, at revision %d. ", who, cmp.Or(r.Key, "a key that you may not read"), r.Revision)
}

// describeOverrides returns a space and a sentence, or "" if no layer overrides the write.
func (w *spread) describeOverrides(p *wire.WriteProgress) string {
	layers := oneLine(strings.Join(p.OverriddenBy, ", "), maxReason)
	var subject string
	switch more := len(w.overriders) - len(p.OverriddenBy); {
	case len(w.overriders) == 0:
		return ""
	case len(w.overriders) == 1 && more == 0:
		subject = "The layer " + layers + " overrides"
	case len(w.overriders) == 1:
		subject = "A layer that you may not read overrides"
	case layers == "":
		subject = "Layers that you may not read override"
	default:
		subject = "The layers " + layers + andMore(int64(more)) + " override"
	}
	if p.Overridden == 0 {
		return " " + subject + " a part of it."
	}
	noun := "consumer"
	if p.Consumers > 0 {
		noun = "other consumer"
	}
	if p.Overridden > 1 {
		noun += "s"
	}
	return fmt.Sprintf(" %s it for %d %s.", subject, p.Overridden, noun)
}

// describeSilent returns a space and a sentence, or "" if no consumer is silent.
func describeSilent(p *wire.WriteProgress) string {
	if p.Silent == 0 {
		return ""
	}
	subject := "1 consumer has"
	if p.Silent > 1 {
		subject = fmt.Sprintf("%d consumers have", p.Silent)
	}
	var names []string
	for _, c := range p.LastSeen {
		names = append(names, fmt.Sprintf("%s (last report %s ago)", c.Name, time.Duration(c.AgoMs/1000)*time.Second))
	}
	return fmt.Sprintf(" %s stopped reporting, and may still run without the write: %s%s.",
		subject, strings.Join(names, ", "), andMore(p.Silent-int64(len(names))))
}

func andMore(n int64) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf(" and %d more", n)
}
