package treefile

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/internal/text/document"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// compareKinds returns the updates of keys that keep their bytes. With --record-kinds that is each of them, because
// only the store knows what a schema makes of it. Otherwise such a key is no change if the file gives no type, if
// the store knows none, or if a schema has chosen it.
func (w Tree) compareKinds(have *trees.Tree, want tree.Tree, kinds tree.Kinds) (updates []tree.Change) {
	for key, v := range want {
		before, exists := have.Values[key]
		if !exists || !before.Equal(v) {
			continue
		}
		switch stored, wanted := kindOf(have.Kinds[key]), kindOf(kinds[key]); {
		case w.RecordKinds:
			kinds[key] = cmp.Or(kinds[key], have.Kinds[key])
		case kinds[key] == have.Kinds[key],
			stored.Type == document.Unknown || stored.Settled || kindOf(w.Kinds[key]).Type == document.Unknown,
			w.hasSameNames(key, stored, wanted) && w.hasSameType(v, stored, wanted):
			continue
		}
		updates = append(updates, tree.Change{Key: key, Kind: tree.Update, Have: before, Want: v})
	}
	return updates
}

// WarnOfOlderKeys returns a warning if programs get keys of w otherwise than their schema reads them. ofSchema has
// the kinds that it reads them with, by their full names.
func (w Tree) WarnOfOlderKeys(have *trees.Tree, ofSchema map[string]string) []string {
	var older []string
	for key := range w.Tree {
		kind, found := ofSchema[have.Prefix+key]
		if !found {
			continue
		}
		stored, checked := trees.KeyOf(key, have.Values[key], have.Kinds[key]), trees.KeyOf(key, have.Values[key], kind)
		if !reflect.DeepEqual(stored.Plain(), checked.Plain()) || !w.hasSameNames(key, kindOf(stored.Kind), kindOf(kind)) {
			older = append(older, key)
		}
	}
	if older == nil {
		return nil
	}
	return []string{fmt.Sprintf("%s: warning: programs get another type or name than the schema checks for %s, such as %s. To store what it checks, add %s",
		w.nameOf(slices.Min(older)), term.CountOf(len(older), "key"), textfile.Quote(have.Prefix+slices.Min(older)), w.Wording.set("record-kinds", ""))}
}

// kindOf returns the zero Kind for a text that it doesn't know.
func kindOf(text string) document.Kind {
	kind, _ := document.ParseKind(text)
	return kind
}

// hasSameNames reports whether two kinds give a key the same place. A slash after a value is part of a name
// in any case.
func (w Tree) hasSameNames(key string, a, b document.Kind) bool {
	for slash := 1; strings.Contains(key, "/"); slash++ {
		key = key[:strings.LastIndexByte(key, '/')]
		above, isValue := w.Tree[key]
		if slices.Contains(a.Joined, slash) != slices.Contains(b.Joined, slash) && (!isValue || trees.KeyOf(key, above, w.Kinds[key]).KeepsPlace()) {
			return false
		}
	}
	return true
}

// hasSameType reports whether wanted is the stored type, or as close to it as the format of v gets. JSON has
// no dates, for example.
func (w Tree) hasSameType(v tree.Value, stored, wanted document.Kind) bool {
	stored.Joined, wanted.Joined = nil, nil
	if stored.String() == wanted.String() {
		return true
	}
	format := w.formatOf(v)
	text, err := tree.WriteDocument(tree.Tree{"v": v}, tree.Kinds{"v": stored.String()}, format)
	if err != nil {
		return false
	}
	again, kinds, err := tree.Reader{Large: true}.ParseKinds("", format, text)
	return err == nil && again["v"].Equal(v) && kinds["v"] == wanted.String()
}

// formatOf returns the format that v was parsed from, or "" if it is a whole file or comes from another store.
func (w Tree) formatOf(v tree.Value) tree.Format {
	if file, line := splitPosition(v.Position); w.format == "" && w.dir == "" && !w.imported && line > 0 {
		format, _ := tree.FormatOf(file)
		return format
	}
	return w.format
}

// filledPlaces returns the deletes of the nulls and empty objects under which changes add keys.
func (w Tree) filledPlaces(have *trees.Tree, changes []tree.Change) (deletes []tree.Change) {
	filled := map[string]bool{}
	for _, c := range changes {
		if c.Kind != tree.Add {
			continue
		}
		names := kindOf(w.Kinds[c.Key]).Names(c.Key)
		for n := 1; n < len(names); n++ {
			key := strings.Join(names[:n], "/")
			v, stored := have.Values[key]
			if _, wanted := w.Tree[key]; stored && !wanted && trees.KeyOf(key, v, have.Kinds[key]).KeepsPlace() {
				filled[key] = true
			}
		}
	}
	for key := range filled {
		deletes = append(deletes, tree.Change{Key: key, Kind: tree.Delete, Have: have.Values[key]})
	}
	return deletes
}

// warnOfLeftovers returns a warning if changes put a section beside a stored value of that name, or the reverse.
func (w Tree) warnOfLeftovers(have *trees.Tree, changes []tree.Change) []string {
	var added []document.Key
	for _, c := range changes {
		if c.Kind == tree.Add {
			added = append(added, trees.KeyOf(c.Key, c.Want, w.Kinds[c.Key]))
		}
	}
	if added == nil || w.imported {
		return nil
	}
	var left []string
	fitting := map[string]document.Key{}
	for key, v := range have.Values {
		k := trees.KeyOf(key, v, have.Kinds[key])
		if _, wanted := w.Tree[key]; !wanted && !k.KeepsPlace() {
			fitting[key], left = k, append(left, key)
		}
	}
	document.GiveWay(fitting, added)
	if left = slices.DeleteFunc(left, func(key string) bool { return fitting[key].Name != "" }); len(left) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%s: warning: a name becomes both a value and a section, because %s stays. To delete all keys that the file lacks, use %s",
		w.name, textfile.Quote(have.Prefix+slices.Min(left)), w.Wording.setForApply("prune"))}
}

// WarnOfUnclear returns a warning if changes have YAML such as no or 0644, for which no schema has chosen a type.
func (w Tree) WarnOfUnclear(prefix string, changes []tree.Change) []string {
	var unclear []string
	for _, c := range changes {
		if w.Kinds == nil || c.Kind == tree.Delete || c.Want.ContentType != "" || kindOf(w.Kinds[c.Key]).Type != document.Unknown || w.formatOf(c.Want) != tree.YAML {
			continue
		}
		text := strings.ToLower(string(c.Want.Data))
		if n, ok := document.ParseNumber(text); ok && string(n) != text || slices.Contains([]string{"yes", "no", "on", "off"}, text) {
			unclear = append(unclear, c.Key)
		}
	}
	if unclear == nil {
		return nil
	}
	return []string{fmt.Sprintf("%s: warning: YAML parsers disagree on the type of %s, such as %s, so programs get a string. Write true, false or a plain number, or add quotes",
		w.nameOf(slices.Min(unclear)), term.CountOf(len(unclear), "key"), textfile.Quote(prefix+slices.Min(unclear)))}
}
