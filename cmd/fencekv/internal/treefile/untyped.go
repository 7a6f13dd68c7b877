package treefile

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/compat"
	"github.com/fencekv/fencekv/internal/text/document"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// keepTypes returns the values and kinds to write. Where the file states no type, the key keeps its own, as
// document.Key.Replacing says. The store would do the same, but a plan must show it, and a cluster below level 4
// lacks the rule.
func (w Tree) keepTypes(have *trees.Tree, values tree.Tree) (_ tree.Tree, kinds tree.Kinds, notes []string) {
	want, kinds := maps.Clone(values), tree.Kinds{}
	isExport := !w.RecordKinds && w.isUntypedExport(have)
	editsStateTypes := compat.StatedTypes.On()
	sections := sync.OnceValue(func() document.Sections { return sectionsOf(have) })
	var kept []string
	for key, v := range values {
		before, exists := have.Values[key]
		old, stated := trees.KeyOf(key, before, have.Kinds[key]), kindOf(w.Kinds[key])
		next := trees.KeyOf(key, v, "").Replacing(old)
		stored, kind, same := kindOf(old.Kind), kindOf(next.Kind), exists && before.Equal(v)
		exported := isExport && hasTypes(w.formatOf(v))
		hasNames := stated.Type != document.Unknown && !exported
		switch {
		case stated.Type == document.Unknown && stored.Type == document.Unknown && next.ContentType != v.ContentType:
			kind.Type, next.ContentType = document.String, v.ContentType // a file spells it out, which outweighs a guess
		case stated.Type == document.Unknown:
		case w.formatOf(v) == tree.Env: // see markQuoted
			if hasNames = false; kind.Type == document.Unknown && losesText(v) {
				kind.Type = document.String
			}
		case editsStateTypes && !same:
			kind, next.ContentType = stated, v.ContentType
		case exported && kind.Type != document.Unknown && (same || v.ContentType == ""):
		case exported && exists && stated.Type == document.String && old.Type() != document.String && old.Type() == next.Type():
			// Its type is a guess, and stays one.
		case kind.Type == document.Date && stated.Type == document.String && !same && w.hasSameType(v, kind, stated):
			// JSON can't say that it is a date.
		default:
			kind, next.ContentType = stated, v.ContentType
		}
		switch {
		case hasNames || stated.Joined != nil && (!exported || stored.Type == document.Unknown):
			kind.Joined = stated.Joined
		case kind.Type != document.Unknown: // any other follows its section by itself
			kind.Joined = kindOf(sections().Adopt(old).Kind).Joined
		}
		if len(kind.String()) > fsm.MaxKindBytes {
			kind.Joined = nil
		}
		if text := kind.String(); text != "" {
			kinds[key] = text
		}
		v.ContentType = next.ContentType
		want[key] = v
		wouldChange := !same || stored.Type != document.Unknown && !stored.Settled
		differs := kind.Type != stated.Type || kind.Marks != stated.Marks
		if exported && wouldChange && stated.Type != document.Unknown && (differs || !w.hasSameNames(key, kind, stated)) {
			kept = append(kept, key)
		}
	}
	if kept != nil {
		notes = append(notes, fmt.Sprintf("%s: looks like an export without --typed, so the stored type stays for %s, such as %s. To store the file's types, add %s",
			w.name, term.CountOf(len(kept), "key"), textfile.Quote(have.Prefix+slices.Min(kept)), w.Wording.set("record-kinds", "")))
	}
	return want, kinds, notes
}

// isUntypedExport reports whether w is what export writes without --typed, perhaps with edits. Such a file quotes
// all of the tree's unchanged numbers, booleans and dates, and makes levels of all slashes. There are two more cases:
//
//  1. An edit without quotes is unchanged once it is applied, and applying the file again must change nothing. So
//     a value that was written after a quoted one counts as an edit.
//  2. If nothing else tells, a file with all keys and only text is an export if it quotes an edited value against
//     its recorded type.
func (w Tree) isUntypedExport(have *trees.Tree) bool {
	if compat.StatedTypes.On() {
		return w.hasOnlyText()
	}
	const never = math.MaxUint64
	var hasLost, hasQuotedEdit, hasBare bool
	var oldestBare, oldestLost uint64 = never, never // revisions of unchanged values
	stays := 0                                       // of the stored keys
	for key, v := range w.Tree {
		before, exists := have.Values[key]
		if exists {
			stays++
		}
		stated := kindOf(w.Kinds[key])
		if stated.Type == document.Unknown || !hasTypes(w.formatOf(v)) {
			continue
		}
		isBare := stated.Type != document.String && stated.Type != document.JSON
		if hasBare = hasBare || isBare; !exists {
			continue
		}
		old, revision, same := trees.KeyOf(key, before, have.Kinds[key]), have.Revisions[key], before.Equal(v)
		stored := kindOf(old.Kind)
		isRecorded, isSettled := stored.Type != document.Unknown, stored.Settled
		stored.Type, stored.Settled = old.Type(), false
		isQuoted := stated.Type == document.String && stored.Type != document.String
		isLost := stated.Joined == nil && !w.hasSameNames(key, stored, stated)
		switch {
		case isLost:
		case same && isBare && stored.Type != document.String:
			oldestBare = min(oldestBare, revision)
		case same && (isQuoted || stated.Marks == 0 && stored.Marks != 0):
			canMatter := !hasLost || isRecorded && !isSettled && revision < oldestLost // hasSameType is slow
			isLost = canMatter && !w.hasSameType(v, stored, stated)
		case isQuoted && isRecorded && !hasQuotedEdit:
			hasQuotedEdit = trees.KeyOf(key, v, "").Replacing(old).Type() == stored.Type && !w.hasSameType(v, stored, stated)
		}
		if hasLost = hasLost || isLost; isLost && isRecorded && !isSettled {
			oldestLost = min(oldestLost, revision)
		}
	}
	if oldestBare != never {
		return oldestLost < oldestBare
	}
	return hasLost || hasQuotedEdit && !hasBare && stays == len(have.Values)
}

// hasOnlyText reports whether there is no number, boolean or date outside of lists.
func (w Tree) hasOnlyText() bool {
	for _, kind := range w.Kinds {
		if t := kindOf(kind).Type; t == document.Number || t == document.Boolean || t == document.Date {
			return false
		}
	}
	return true
}

// sectionsOf returns the stored sections that have a slash in their name.
func sectionsOf(have *trees.Tree) document.Sections {
	var keys []document.Key
	for key, kind := range have.Kinds {
		if strings.Contains(kind, "/") {
			keys = append(keys, document.Key{Name: key, Kind: kind})
		}
	}
	return document.SectionsOf(keys)
}
