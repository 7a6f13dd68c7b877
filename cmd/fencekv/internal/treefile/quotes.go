package treefile

import (
	"bytes"
	"regexp"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/internal/text/document"
	"github.com/fencekv/fencekv/internal/text/lazy"
)

// quotedStatement matches a statement of a .env file whose value is in quotes.
var quotedStatement = lazy.Regexp(`^[^=]*=[ \t]*["']`)

// markQuoted gives the kind string to the numbers and booleans that .env files have in quotes. That is only a
// hint, because many such files quote everything. It counts if a guess would change the text, and the key has no
// type to keep.
func (t *Tree) markQuoted(read func(file string) (tree.Format, []byte)) {
	files := map[string]map[int]string{} // keys by line
	for key, v := range t.Tree {
		if t.Kinds[key] != "" || t.FormatOf(v) != tree.Env || trees.KeyOf("", v, "").Type() == document.String {
			continue
		}
		file, line := SplitPosition(v.Position)
		if files[file] == nil {
			files[file] = map[int]string{}
		}
		files[file][line] = key
	}
	for file, keys := range files {
		_, text := read(file)
		for line := 1; len(text) > 0; line++ {
			if key, found := keys[line]; found && quotedStatement().Match(text) {
				t.Kinds[key] = string(document.String)
			}
			_, text, _ = bytes.Cut(text, []byte("\n"))
		}
	}
}

// Lines has the lines of the files that IsBare has looked at. Its zero value is ready for use.
type Lines struct{ byFile map[string][][]byte }

// IsBare reports whether a layer is known to have a word without quotes.
func (l *Lines) IsBare(layer Tree, word tree.Value) bool {
	format := layer.FormatOf(word)
	if format != tree.YAML && format != tree.Env {
		return !HasTypes(format) // the others have quotes around each string, or none at all
	}
	file, line := SplitPosition(word.Position)
	if l.byFile[file] == nil {
		text := layer.text
		if text == nil {
			_, text = readAgain(file)
		}
		if l.byFile == nil {
			l.byFile = map[string][][]byte{}
		}
		l.byFile[file] = bytes.Split(text, []byte("\n"))
	}
	bare := regexp.MustCompile(`[:=]\s*` + regexp.QuoteMeta(string(word.Data)) + `\s*($|[,}#])`)
	return line > 0 && line <= len(l.byFile[file]) && bare.Match(l.byFile[file][line-1])
}
