package plans

import (
	"bytes"
	"regexp"
	"slices"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treecheck"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// A store may have keys that 0.2 made of a directory by other rules: with the line ends and the
// encoding of their files, or from a file such as DB.BAK. As long as a file stays as it was, so does
// its key.

// backupInKey matches a key that only 0.2 can have made of a file.
var backupInKey = regexp.MustCompile(`(?i)\.(bak|orig)(/|$)`)

// keepEarlier removes the changes that come only from the newer rules. It warns where a changed file
// gives another result than in 0.2.
func keepEarlier(w treefile.Tree, have *trees.Tree, changes []tree.Change) (kept []tree.Change, warnings []string) {
	if w.Dir == "" {
		return changes, nil
	}
	var backups, converted []string
	skipped := map[string]bool{}
	for _, key := range have.Values.Keys() {
		if _, wanted := w.Tree[key]; wanted || !backupInKey.MatchString(key) {
			continue
		}
		if value, found := w.EarlierValue(key); found {
			if skipped[key] = true; !bytes.Equal(value, have.Values[key].Data) {
				backups = append(backups, key)
			}
		}
	}
	kept = slices.DeleteFunc(changes, func(c tree.Change) bool {
		if c.Kind != tree.Update || w.Exact {
			return skipped[c.Key]
		}
		value, found := w.EarlierValue(c.Key)
		if found && bytes.Equal(value, c.Have.Data) {
			return true
		}
		if found && !bytes.Equal(value, c.Want.Data) && isUnconverted(c.Have.Data) {
			converted = append(converted, c.Key)
		}
		return false
	})
	return kept, treecheck.WarnOfNewerRules(w, have.Prefix, backups, converted)
}

// isUnconverted reports whether a stored text has other line ends or another encoding than it would get now.
func isUnconverted(value []byte) bool {
	converted, _ := textfile.DecodeValue(value)
	return !bytes.Equal(converted, value)
}
