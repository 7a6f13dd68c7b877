package trees

import (
	"cmp"
	"errors"
	"fmt"
	"os"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/internal/textfile"
)

// loadPath reads a file or a directory.
func loadPath(a *cli.App, path, prefix string, f *Flags) (wantedTree, error) {
	info, err := os.Stat(path)
	isDir := path != "-" && err == nil && info.IsDir()
	switch {
	case isDir && (f.format != "" || f.document != 0):
		return wantedTree{}, fmt.Errorf("%s is a directory, but --format and --document are for one file\nTo parse the files in it, use --files sections or --files merged", path)
	case isDir:
		return loadDir(path, f)
	case f.files != "" && (err == nil || path == "-"):
		return wantedTree{}, fmt.Errorf("--files is for a directory, and %s is none", path)
	}
	return loadFile(a, path, prefix, f)
}

func loadDir(path string, f *Flags) (t wantedTree, err error) {
	load := map[string]func(string) (tree.Tree, error){
		"values": tree.Load, "sections": tree.LoadSections, "merged": tree.LoadMerged,
	}[cmp.Or(f.files, "values")]
	switch parses := f.files != "" && f.files != "values"; {
	case load == nil:
		return t, fmt.Errorf("--files %q must be values, sections or merged", f.files)
	case f.keepNewline && parses:
		return t, fmt.Errorf("--keep-newline does not go with --files %s", f.files)
	case f.keepNewline:
		load = tree.LoadExact
	}
	t.untyped = true
	t.Tree, err = load(path)
	if f.files != "" {
		t.typed = typedKeys(t.Tree)
	}
	return t, err
}

// typedKeys returns the keys that were parsed from a format with content types.
func typedKeys(t tree.Tree) (typed []string) {
	for key, v := range t {
		if file, line := splitPosition(v.Position); line > 0 {
			if format, _ := tree.FormatOf(file); hasTypes(format) {
				typed = append(typed, key)
			}
		}
	}
	return typed
}

func hasTypes(f tree.Format) bool { return f == tree.YAML || f == tree.JSON || f == tree.TOML }

// loadFile reads a file of configuration or an export. It reads only once, so path can be a pipe.
func loadFile(a *cli.App, path, prefix string, f *Flags) (t wantedTree, err error) {
	name, text, err := textfile.ReadArg(path, a.Stdin, textfile.MaxData)
	if err != nil {
		return t, err
	}
	named, unknown := tree.FormatOf(path)
	if path == "-" {
		named = tree.YAML
	}
	format := cmp.Or(tree.Format(f.format), named)
	if format != tree.TOML { // a table begins like a list of Consul
		format = cmp.Or(detectExport(text), format)
	}
	switch {
	case format == "":
		return t, fmt.Errorf("%w\nGive the file such an ending, or use --format", unknown)
	case f.document != 0 && format != tree.YAML:
		return t, errors.New("--document is only for YAML")
	case f.document != 0:
		t.Tree, err = tree.ParseDocument(name, f.document, text)
		return t, err
	case format == formatConsul || format == formatEtcd:
		return importTree(name, format, text, f.from, prefix)
	}
	t.untyped = !hasTypes(format)
	if t.Tree, err = tree.Parse(name, format, text); errors.Is(err, tree.ErrFormat) {
		err = fmt.Errorf("--format %w, or consul or etcd for an export", err)
	}
	return t, err
}
