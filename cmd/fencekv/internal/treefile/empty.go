package treefile

import (
	"bytes"
	"fmt"
	"iter"
	"path"
	"slices"
	"strings"
	"unicode"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// Emptiness is what a parsed file has instead of settings. Programs leave each of these behind when they fail.
type Emptiness string

const (
	OnlySpace  Emptiness = "white space"
	OnlyNull   Emptiness = "null" // jq and yq print that for a missing path
	OnlyDashes Emptiness = "---"  // a template has rendered nothing, but people also write it as a placeholder
)

// EmptyFile has no settings, and doesn't say that it is meant so.
type EmptyFile struct {
	Path    string
	Has     Emptiness
	Section string // see ParsedFile
}

// Problem says what is wrong, and what to do.
func (e EmptyFile) Problem() string { return fmt.Sprintf("has only %s. %s", e.Has, e.Remedy()) }

// Remedy says what to do.
func (e EmptyFile) Remedy() string {
	edit := "write a comment into it"
	if e.Has == OnlyNull {
		edit = "replace the null by a comment"
	}
	return "Restore it, or " + edit + " if it is meant to be empty"
}

// IsFiller reports whether a key may be no setting, but what properties make of a file with only null or ---.
func IsFiller(key string) bool {
	return slices.Contains([]string{"null", "---", "..."}, path.Base(key))
}

// mayBeEmpty reports whether a file with these keys needs findEmptiness.
func mayBeEmpty(keys iter.Seq[string]) bool {
	for key := range keys {
		if !IsFiller(key) {
			return false
		}
	}
	return true
}

// findEmptiness returns "" if a file has settings, or is empty on purpose.
func findEmptiness(format tree.Format, data []byte) Emptiness {
	if isBlank(data) {
		return OnlySpace
	}
	text, err := textfile.Decode("", data)
	if err != nil {
		return ""
	}
	var hasNull, hasComment bool
	for line := range strings.Lines(string(text)) {
		content, _, isCommented := strings.Cut(line, "#")
		if isCommented {
			hasComment = true
		}
		if format == tree.YAML && strings.HasPrefix(content, "%") { // a directive
			continue
		}
		for word := range strings.FieldsSeq(content) {
			switch word {
			case "---", "...":
			case "null", "Null", "NULL", "~":
				hasNull = true
			default:
				return ""
			}
		}
	}
	switch {
	case hasNull: // a comment doesn't excuse it, because generators write one above their output
		return OnlyNull
	case hasComment:
		return ""
	}
	return OnlyDashes
}

// isBlank reports whether a file has only white space, in any encoding.
func isBlank(data []byte) bool {
	text, err := textfile.Decode("", data)
	return err == nil && !bytes.ContainsFunc(text, func(r rune) bool { return !unicode.IsSpace(r) && !textfile.IsInvisible(r) })
}

// MayBePlaceholder reports whether an empty file of t is read nevertheless. Its plan may still be refused.
func (t Tree) MayBePlaceholder(e EmptyFile) bool {
	switch {
	case !t.IsWholeSource(e):
		return e.Has == OnlyDashes
	case e.Path == textfile.Stdin: // nobody pipes a placeholder
		return false
	}
	return e.Has != OnlySpace
}

// IsWholeSource reports whether an empty file of t is neither an override nor a file of a directory.
func (t Tree) IsWholeSource(e EmptyFile) bool { return !t.IsOverride && e.Path == t.Name }

// checkEmpty turns the empty files that are no placeholders into mistakes.
func (t *Tree) checkEmpty() {
	var tolerated []EmptyFile
	for _, e := range t.Empty {
		switch {
		case slices.ContainsFunc(t.Mistakes, func(m *tree.Error) bool { return m.File == e.Path }): // its parser has refused it
		case !t.MayBePlaceholder(e):
			t.Mistakes = append(t.Mistakes, &tree.Error{File: e.Path, Line: 1, Text: e.Problem()})
		default:
			tolerated = append(tolerated, e)
		}
	}
	t.Empty = tolerated
}
