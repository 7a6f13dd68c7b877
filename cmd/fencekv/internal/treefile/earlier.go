package treefile

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/internal/compat"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// A store may have keys that 0.2 made of a directory by other rules: with the line ends and the
// encoding of their files, or from a file such as DB.BAK. As long as a file stays as it was, so does
// its key.

// backupInKey matches a key that only 0.2 can have made of a file.
var backupInKey = regexp.MustCompile(`(?i)\.(bak|orig)(/|$)`)

// keepEarlier removes the changes that come only from the newer rules. It warns where a changed file
// gives another result than in 0.2.
func (w Tree) keepEarlier(have *trees.Tree, changes []tree.Change) (kept []tree.Change, warnings []string) {
	if w.dir == "" {
		return changes, nil
	}
	warn := func(key, text string) {
		warnings = append(warnings, fmt.Sprintf("%s: warning: %s %s", w.fileOf(key), textfile.Quote(have.Prefix+key), text))
	}
	skipped := map[string]bool{}
	for _, key := range have.Values.Keys() {
		if _, wanted := w.Tree[key]; wanted || !backupInKey.MatchString(key) {
			continue
		}
		if value, found := w.earlierValue(key); found {
			if skipped[key] = true; !bytes.Equal(value, have.Values[key].Data) {
				warn(key, "stays as it is, because the file counts as a backup. To store it, set "+compat.Variable+"=0.2")
			}
		}
	}
	return slices.DeleteFunc(changes, func(c tree.Change) bool {
		if c.Kind != tree.Update || w.exact {
			return skipped[c.Key]
		}
		value, found := w.earlierValue(c.Key)
		if found && bytes.Equal(value, c.Have.Data) {
			return true
		}
		if found && !bytes.Equal(value, c.Want.Data) && isUnconverted(c.Have.Data) {
			warn(c.Key, "becomes UTF-8 with line feeds. To keep the bytes of its file, set "+compat.Variable+"=0.2")
		}
		return false
	}), warnings
}

func (w Tree) fileOf(key string) string { return filepath.Join(w.dir, filepath.FromSlash(key)) }

// earlierValue returns what 0.2 would store in a key now, and whether it would store anything.
func (w Tree) earlierValue(key string) (value []byte, found bool) {
	if info, err := os.Stat(w.fileOf(key)); err != nil || !info.Mode().IsRegular() || slices.ContainsFunc(strings.Split(key, "/"), compat.SkipsName) {
		return nil, false
	}
	data, err := textfile.ReadBytes(w.fileOf(key), textfile.MaxSettings)
	if !w.exact {
		data = compat.FileValue(data)
	}
	return data, err == nil
}

// isUnconverted reports whether a stored text has other line ends or another encoding than it would get now.
func isUnconverted(value []byte) bool {
	converted, _ := textfile.DecodeValue(value)
	return !bytes.Equal(converted, value)
}
