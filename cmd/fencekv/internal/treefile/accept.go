package treefile

import (
	"os"
	"path/filepath"

	"github.com/fencekv/fencekv/internal/text/textfile"
)

// AcceptFlag names a file that may replace all its stored keys.
const AcceptFlag = "accept-file"

// Acceptance is one value of AcceptFlag.
type Acceptance struct {
	Given string
	Files []string // as the tree names them. Links can give a file several names, and a wrong path has none
}

// Accept finds the source or the sections' files that paths name. A path is relative to the working directory, as
// messages print it, or else to the target.
func (w *Tree) Accept(paths []string, target string) {
	for _, given := range paths {
		files := w.findFile(given)
		if files == nil {
			files = w.findFile(filepath.Join(filepath.Dir(target), given))
		}
		w.Accepted = append(w.Accepted, Acceptance{given, files})
	}
}

func (w Tree) findFile(path string) []string {
	if path == "-" {
		return []string{textfile.Stdin}
	}
	wanted, err := os.Stat(path)
	if err != nil {
		return nil
	}
	candidates := []string{w.Name}
	for _, layer := range w.AllLayers() {
		for _, file := range layer.Sections {
			candidates = append(candidates, file.Path)
		}
	}
	var found []string
	for _, name := range candidates {
		if info, err := os.Stat(name); err == nil && os.SameFile(info, wanted) {
			found = append(found, name)
		}
	}
	return found
}
