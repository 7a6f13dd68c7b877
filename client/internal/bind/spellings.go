package bind

import (
	"bytes"
	"cmp"
	"slices"
)

const flatKeyIgnored = "%s has a key in two spellings, and one is ignored. Delete one"

// nestFlatKeys moves keys such as db.host and DB_HOST one level down, into the last spelling of their section.
func (f *fitter) nestFlatKeys(section *node, members *members, path string) {
	slices.SortStableFunc(section.keys, byName)
	hasFlatKeys := slices.ContainsFunc(section.keys, func(key *node) bool {
		_, _, isFlat := members.split(key.name, key.value)
		return isFlat
	})
	if !hasFlatKeys {
		return
	}
	var heads []string
	flat, targets := map[string][]*node{}, map[string]*node{}
	kept := make([]*node, 0, len(section.keys))
	for _, key := range section.keys {
		head, rest, isFlat := members.split(key.name, key.value)
		if !isFlat {
			kept = append(kept, key)
			if id, ok := members.id(key.name); ok && !key.yields {
				targets[id] = key
			}
			continue
		}
		head, _ = members.id(head)
		if flat[head] == nil {
			heads = append(heads, head)
		}
		key.name = rest
		flat[head] = append(flat[head], key)
	}
	for _, head := range heads {
		target, fresh := targets[head], &node{name: head, keys: []*node{}, span: spanOf(flat[head])}
		if target != nil && target.isNull() {
			*target = *fresh
		} else if target == nil || !target.open(f.spans) {
			target = fresh
			kept = append(kept, target)
		}
		m, _ := members.find(head)
		f.addFlatKeys(target, membersOf(m.t), flat[head], join(path, m.name))
	}
	section.keys = kept
}

// addFlatKeys leaves out a key that the section already has from the same layer.
func (f *fitter) addFlatKeys(section *node, members *members, flat []*node, path string) {
	holders := map[string]*node{}
	for _, key := range section.keys {
		id, _ := members.id(key.name)
		holders[id] = key
	}
	for _, key := range flat {
		key.name, _ = members.id(key.name)
		holder := holders[key.name]
		key.yields = holder != nil
		if holder == nil {
			holders[key.name] = key
		} else if !holder.with(key.span).isMixed() {
			f.warn(flatKeyIgnored, path)
			continue
		}
		section.keys = append(section.keys, key)
	}
	section.span = section.with(spanOf(flat))
}

// choose drops the spellings of a member that don't count, and returns the others. path is that of their section.
func (f *fitter) choose(spellings []*node, m member, path string) []*node {
	if len(spellings) == 1 {
		return spellings
	}
	if spanOf(spellings).isMixed() {
		spellings = dropOverridden(spellings)
		if spanOf(spellings).isMixed() {
			return yieldingFirst(spellings)
		}
	}
	spellings = yieldingFirst(spellings)
	winner := spellings[len(spellings)-1]
	if spellings[0] != winner && spellings[0].yields {
		f.warn(flatKeyIgnored, path)
		spellings = drop(spellings, func(n *node) bool { return n.yields && n != winner })
	}
	areMerged := !m.isEntry && membersOf(m.t).isSection() && winner.isSection()
	differs := func(n *node) bool { return n != winner && !bytes.Equal(n.appendJSON(nil), winner.appendJSON(nil)) }
	if !areMerged && slices.ContainsFunc(spellings, differs) {
		f.log("%s has a key in two spellings, and one is ignored. Use one spelling", join(path, m.name))
	}
	return spellings
}

// dropOverridden follows the rules by which the store merges layers. A later value replaces all that is earlier, a
// later section replaces only values, and a null adds nothing to a section.
func dropOverridden(spellings []*node) []*node {
	if slices.ContainsFunc(spellings, (*node).isSection) {
		spellings = drop(spellings, (*node).isNull)
	}
	last := spanOf(spellings).last
	endsInValue := slices.ContainsFunc(spellings, func(n *node) bool { return n.last == last && !n.isSection() })
	if endsInValue {
		return drop(spellings, func(n *node) bool { return n.last < last })
	}
	return drop(spellings, func(n *node) bool { return !n.isSection() })
}

// yieldingFirst orders spellings so that the last one counts within a layer.
func yieldingFirst(spellings []*node) (ordered []*node) {
	for _, n := range slices.Backward(spellings) {
		if n.yields {
			ordered = append(ordered, n)
		}
	}
	return append(ordered, slices.DeleteFunc(spellings, func(n *node) bool { return n.yields })...)
}

func drop(nodes []*node, loses func(*node) bool) []*node {
	return slices.DeleteFunc(nodes, func(n *node) bool {
		n.dropped = loses(n)
		return n.dropped
	})
}

// mergeSections makes one section of spellings from several layers. In a map or an interface, encoding/json would keep
// only the last.
func (f *fitter) mergeSections(sections []*node, members *members, path string) {
	merged := sections[len(sections)-1]
	keys := []*node{}
	for _, section := range sections {
		keys = append(keys, section.keys...)
		section.dropped = section != merged
	}
	merged.keys = keys
	if members.entry != nil && layersDifferInCase(keys) {
		f.log("%s has keys from different layers that differ only in case, and a map keeps both. Use one spelling", cmp.Or(path, "the document"))
		// An UnmarshalJSON may decode them into a struct, where the last one counts.
		slices.SortStableFunc(keys, func(a, b *node) int { return cmp.Compare(a.last, b.last) })
	}
}

func layersDifferInCase(keys []*node) bool {
	seen := make(map[string]*node, len(keys))
	for _, key := range keys {
		folded := fold(key.name)
		if other := seen[folded]; other != nil && other.name != key.name && other.with(key.span).isMixed() {
			return true
		}
		seen[folded] = key
	}
	return false
}
