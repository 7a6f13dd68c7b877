package treetypes

import (
	"math"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/internal/text/document"
)

// With --typed=false, export quotes all numbers, booleans and dates, and makes levels of all slashes. People edit such
// a file and apply it, and don't mean to turn their whole tree into strings.

// isUntypedExport reports whether w is what export writes with --typed=false, perhaps with edits.
func isUntypedExport(w treefile.Tree, have *trees.Tree) bool {
	return judgeFile(collectFile(w, have)) != typedFile
}

// never is later than every revision.
const never = math.MaxUint64

// fileFacts sums up the clues of all keys in a file.
type fileFacts struct {
	hasAllKeys    bool // of the stored ones
	hasBare       bool // a number, boolean or date, whether it is stored or not
	hasLoss       bool // a key with lostNames or lostType
	hasQuotedEdit bool

	// These are revisions of stored keys, or never.
	oldestBare uint64 // with stillBare
	oldestLoss uint64 // with a loss, if its writer has stated its type
}

// fileCase says whether a file is an export without types, and what shows that.
type fileCase int

const (
	typedFile     fileCase = iota
	freshExport            // it has lost a type or a name, and none of the unchanged values has kept its type
	appliedExport          // its bare values are newer than a quoted one, so they are edits. Applying it again must change nothing
	editedExport           // no unchanged value tells, but it has all keys and only text, and quotes an edit against its type
)

func judgeFile(f fileFacts) fileCase {
	switch {
	case f.oldestBare != never:
		if f.oldestLoss < f.oldestBare {
			return appliedExport
		}
	case f.hasLoss:
		return freshExport
	case f.hasQuotedEdit && f.hasAllKeys && !f.hasBare:
		return editedExport
	}
	return typedFile
}

// clue is what one stored key says about its file.
type clue int

const (
	noClue     clue = iota
	lostNames       // a slash in its name has become a level
	stillBare       // it is unchanged, and an export would have quoted it
	lostType        // it is unchanged, but has got quotes, or its list has lost its dates or floats
	quotedEdit      // its new text is in quotes, and fits its recorded type
)

func judgeClue(k keyFacts) clue {
	switch {
	case !k.exists:
		return noClue
	case k.stated.Joined == nil && !k.statesNames(k.stored):
		return lostNames
	case !k.unchanged:
		if hasType(k.stored) && k.quotesSameType() {
			return quotedEdit
		}
	case k.isBare() && k.old.Type() != document.String:
		return stillBare
	case k.addsQuotes(), k.stated.Marks == 0 && k.stored.Marks != 0:
		return lostType
	}
	return noClue
}

func collectFile(w treefile.Tree, have *trees.Tree) fileFacts {
	f := fileFacts{oldestBare: never, oldestLoss: never}
	stored := 0
	for key, v := range w.Tree {
		k := collectKey(&w, have, key, v)
		if k.exists {
			stored++
		}
		if !hasType(k.stated) || !treefile.HasTypes(k.format) {
			continue
		}
		if k.isBare() {
			f.hasBare = true
		}
		c := judgeClue(k)
		next := f.with(c, k, have.Revisions[key])
		// Quotes mean nothing if the format has no better way to write the type. That check is slow, so it
		// runs only for a clue that adds something.
		isAboutQuotes := c == lostType || c == quotedEdit
		if isAboutQuotes && next != f && k.statesType(k.readAs()) {
			continue
		}
		f = next
	}
	f.hasAllKeys = stored == len(have.Values)
	return f
}

// with returns f with the clue of a key that was written at a revision.
func (f fileFacts) with(c clue, k keyFacts, revision uint64) fileFacts {
	switch c {
	case stillBare:
		f.oldestBare = min(f.oldestBare, revision)
	case quotedEdit:
		f.hasQuotedEdit = true
	case lostNames, lostType:
		f.hasLoss = true
		if k.hasWritersType() {
			f.oldestLoss = min(f.oldestLoss, revision)
		}
	}
	return f
}
