package treetypes

import (
	"sync"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/text/document"
)

// Where a file states no type, a key keeps its own, as document.Key.Replacing says. The store would do the same,
// but a plan must show it, and a cluster below level 4 lacks the rule.

// keepTypes returns the values and kinds to write. It changes values.
func keepTypes(w treefile.Tree, have *trees.Tree, values tree.Tree) Choice {
	choice := Choice{Values: values, Kinds: tree.Kinds{}}
	isExport := !w.RecordKinds && isUntypedExport(w, have)
	sections := sync.OnceValue(func() document.Sections { return sectionsOf(have) })
	for key, v := range values {
		f := writeFacts{keyFacts: collectKey(&w, have, key, v)}
		f.exported = isExport && treefile.HasTypes(f.format)
		f.plain = f.afterPlainWrite()
		f.kept = trees.KindOf(f.plain.Kind)

		kind, contentType := f.typeFor(judgeType(f))
		kind.Joined = f.namesFor(judgeNames(f, kind), sections)
		if len(kind.String()) > fsm.MaxKindBytes {
			kind.Joined = nil
		}

		v.ContentType = contentType
		choice.Values[key] = v
		if text := kind.String(); text != "" {
			choice.Kinds[key] = text
		}
		if f.overrulesExport(kind) {
			choice.Kept = append(choice.Kept, key)
		}
	}
	return choice
}

// writeFacts is what is known about the write of one key.
type writeFacts struct {
	keyFacts
	plain    document.Key  // see afterPlainWrite
	kept     document.Kind // of plain. It has no type if none is recorded, or if the new text doesn't fit
	exported bool          // the value is in an export without types
}

// typeCase says where the type of a key comes from.
type typeCase int

const (
	statedType        typeCase = iota // the file means the type that it has
	noStatedType                      // so the key keeps its own
	statedContentType                 // the file spells it out, which outweighs a guess
	capitalBoolean                    // False, for which the store would guess a string
	habitualQuotes                    // many .env files quote everything, so that states nothing
	protectingQuotes                  // without them, a .env file's 1.10 would become 1.1
	exportedType                      // the export has dropped the recorded type, and the text still fits it
	exportedGuess                     // the export has quoted a guessed type, which stays a guess
	dateAsString                      // JSON can't say that it is a date
)

func judgeType(f writeFacts) typeCase {
	switch {
	case !hasType(f.stated):
		if !hasType(f.stored) && f.plain.ContentType != f.value.ContentType {
			return statedContentType
		}
		if !hasType(f.kept) && f.plain.ContentType == "" && document.IsCapitalBoolean(f.value.Data) {
			return capitalBoolean
		}
		return noStatedType
	case f.format == tree.Env: // quotes are all that it can state
		if !hasType(f.kept) && losesText(f.value) {
			return protectingQuotes
		}
		return habitualQuotes
	case f.exported && f.fitsRecordedType():
		return exportedType
	case f.exported && f.quotesSameType():
		return exportedGuess
	case f.editsDate() && f.statesType(f.kept):
		return dateAsString
	}
	return statedType
}

func (f writeFacts) fitsRecordedType() bool {
	editStatesContentType := !f.unchanged && f.value.ContentType != ""
	return hasType(f.kept) && !editStatesContentType
}

func (f writeFacts) editsDate() bool {
	return !f.unchanged && f.kept.Type == document.Date && f.stated.Type == document.String
}

// typeFor returns what to write in each case.
func (f writeFacts) typeFor(c typeCase) (kind document.Kind, contentType string) {
	kind, contentType = f.kept, f.plain.ContentType
	switch c {
	case statedType:
		kind, contentType = f.stated, f.value.ContentType
	case statedContentType:
		kind.Type, contentType = document.String, f.value.ContentType
	case capitalBoolean:
		kind.Type = document.Boolean
	case protectingQuotes:
		kind.Type = document.String
	case noStatedType, habitualQuotes, exportedType, exportedGuess, dateAsString: // like a plain write
	}
	return kind, contentType
}

// namesCase says who decides which slashes of a key are part of a name.
type namesCase int

const (
	statedNames  namesCase = iota // the file tells names from levels
	sectionNames                  // a kind with a type is complete, so it must repeat the names of its stored section
	keptNames                     // a key without a type follows its section by itself
)

// judgeNames also needs the kind from typeFor.
func judgeNames(f writeFacts, chosen document.Kind) namesCase {
	hasSlashInName := f.stated.Joined != nil
	switch {
	case f.exported: // it makes levels of all slashes, so only a key without a recorded type gets its names
		if hasSlashInName && !hasType(f.stored) {
			return statedNames
		}
	case hasSlashInName, hasType(f.stated) && f.format != tree.Env:
		return statedNames
	}
	if hasType(chosen) {
		return sectionNames
	}
	return keptNames
}

// namesFor returns document.Kind.Joined for each case.
func (f writeFacts) namesFor(c namesCase, stored func() document.Sections) []int {
	switch c {
	case statedNames:
		return f.stated.Joined
	case sectionNames:
		return trees.KindOf(stored().Adopt(f.old).Kind).Joined
	}
	return f.kept.Joined
}

// overrulesExport reports whether the plan would differ if an export were taken at its word.
func (f writeFacts) overrulesExport(chosen document.Kind) bool {
	switch {
	case !f.exported, !hasType(f.stated):
		return false
	case f.unchanged && !f.hasWritersType(): // another kind would be no change
		return false
	}
	return chosen.Type != f.stated.Type || chosen.Marks != f.stated.Marks || !f.statesNames(chosen)
}
