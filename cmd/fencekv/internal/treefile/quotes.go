package treefile

import (
	"bytes"
	"regexp"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/internal/text/document"
)

// quotedStatement matches a statement of a .env file whose value is in quotes.
var quotedStatement = regexp.MustCompile(`^[^=]*=[ \t]*["']`)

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
			if key, found := keys[line]; found && quotedStatement.Match(text) {
				t.Kinds[key] = string(document.String)
			}
			_, text, _ = bytes.Cut(text, []byte("\n"))
		}
	}
}
