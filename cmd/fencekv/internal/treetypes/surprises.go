package treetypes

import (
	"reflect"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/internal/text/document"
)

// Surprise is a way in which programs get another type than the author of a .env or properties file may expect.
type Surprise int

const (
	noSurprise    Surprise = iota
	IgnoredQuotes          // "8" is a number
	LostSpelling           // 1.10 becomes 1.1
	KeptString             // false is a string, because the key was one
	LostType               // the new text of a number or boolean is none
)

// FindSurprises returns the changed keys for each case. kinds are those that the store will record.
func FindSurprises(w treefile.Tree, have *trees.Tree, changes []tree.Change, kinds tree.Kinds) map[Surprise][]string {
	found := map[Surprise][]string{}
	for _, c := range changes {
		if !writesText(w, c, tree.Env, tree.Properties) || c.Have.Equal(c.Want) {
			continue
		}
		surprise := judgeSurprise(guessFacts{
			recorded:      trees.KindOf(kinds[c.Key]),
			guess:         guessOf(c.Want),
			stored:        trees.KindOf(have.Kinds[c.Key]).Type,
			readAs:        trees.KeyOf(c.Key, c.Have, have.Kinds[c.Key]).Type(),
			isQuoted:      w.Kinds[c.Key] != "",
			isBooleanWord: slices.Contains([]string{"true", "false"}, strings.ToLower(string(c.Want.Data))),
			losesText:     losesText(c.Want),
		})
		if surprise != noSurprise {
			found[surprise] = append(found[surprise], c.Key)
		}
	}
	return found
}

// guessFacts is what is known about a new value from a file without types.
type guessFacts struct {
	recorded      document.Kind // after the write
	guess         document.Type // from the new text alone
	stored        document.Type // as recorded before the write
	readAs        document.Type // before the write, perhaps by a guess
	isQuoted      bool
	isBooleanWord bool // in any letter case
	losesText     bool
}

func judgeSurprise(f guessFacts) Surprise {
	staysString := f.recorded.Type == document.String && !f.recorded.Settled
	wasNumberOrBoolean := f.stored == document.Number || f.stored == document.Boolean
	switch {
	case staysString && f.isBooleanWord && !f.isQuoted:
		return KeptString
	case hasType(f.recorded): // nothing is guessed
		return noSurprise
	case f.guess == document.String && wasNumberOrBoolean:
		return LostType
	case f.losesText:
		return LostSpelling
	case f.isQuoted && f.guess != f.readAs:
		return IgnoredQuotes
	}
	return noSurprise
}

// FindUnclear returns the keys that get YAML such as no or 0644, for which no schema has chosen a type.
func FindUnclear(w treefile.Tree, changes []tree.Change) (unclear []string) {
	if w.Kinds == nil { // the cluster stores no types
		return nil
	}
	for _, c := range changes {
		if !writesText(w, c, tree.YAML) || hasType(trees.KindOf(w.Kinds[c.Key])) {
			continue
		}
		text := strings.ToLower(string(c.Want.Data))
		number, isNumber := document.ParseNumber(text)
		isOddNumber := isNumber && string(number) != text
		if isOddNumber || slices.Contains([]string{"yes", "no", "on", "off"}, text) {
			unclear = append(unclear, c.Key)
		}
	}
	return unclear
}

// writesText reports whether a change writes a value without a content type, from one of the formats.
func writesText(w treefile.Tree, c tree.Change, formats ...tree.Format) bool {
	return c.Kind != tree.Delete && c.Want.ContentType == "" && slices.Contains(formats, w.FormatOf(c.Want))
}

// FindOlder returns the keys of w that programs get otherwise than their schema reads them. ofSchema has
// the kinds that it reads them with, by their full names.
func FindOlder(w treefile.Tree, have *trees.Tree, ofSchema map[string]string) (older []string) {
	for key := range w.Tree {
		kind, found := ofSchema[have.Prefix+key]
		if !found {
			continue
		}
		stored, checked := trees.KeyOf(key, have.Values[key], have.Kinds[key]), trees.KeyOf(key, have.Values[key], kind)
		if !reflect.DeepEqual(stored.Plain(), checked.Plain()) || !hasSameNames(w, key, trees.KindOf(stored.Kind), trees.KindOf(kind)) {
			older = append(older, key)
		}
	}
	return older
}
