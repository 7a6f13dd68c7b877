// Package treefile loads the keys that a user wants from files, directories and the exports of other
// stores, and says where in them a mistake is.
package treefile

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/textfile"
)

// Tree has the keys that the user wants.
type Tree struct {
	tree.Tree
	name     string   // of its file or directory
	untyped  bool     // it comes from a format without content types
	typed    []string // those keys of an untyped directory whose files have content types
	Mistakes Mistakes // the keys that they concern are not in Tree

	// These are for a directory in which each file is a value.
	dir   string
	exact bool // byte for byte

	// These are for exports of Consul and etcd.
	imported bool
	leftOut  map[string]bool // keys of the export that are neither written nor pruned
	Notes    []string        // tell the user what was left out
}

// Flags say how to read files.
type Flags struct {
	format      string
	document    int
	files       string
	keepNewline bool
	from        string
	InParts     bool
}

func (f *Flags) DefineFormat(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.format, "format", "", "yaml, json, toml, env, properties, consul or etcd (default: from FILE)")
	cmd.Flags().IntVar(&f.document, "document", 0, "read only the YAML document with this `number` (default: all)")
	cmd.Flags().StringVar(&f.files, "files", "", "`how` to read the files in DIR: as values (default), as sections named after them, or merged")
	cmd.Flags().BoolVar(&f.keepNewline, "keep-newline", false, "in DIR, a value is its file byte for byte, with the newline at its end")
}

// Define defines all flags, also those that only diff and apply have.
func (f *Flags) Define(cmd *cobra.Command) {
	f.DefineFormat(cmd)
	cmd.Flags().StringVar(&f.from, "from", "", "take the keys under this `prefix` from an export, and put them under PREFIX/")
	cmd.Flags().BoolVar(&f.InParts, "in-parts", false, "allow several transactions, for more than 4,000 changes or 4 MiB")
}

// Load reads the wanted keys under prefix from a file or directory, or from standard input if
// path is -. Mistakes in the files are part of the result, so that the store can check the rest.
// It returns as soon as ctx ends, also while it waits for input.
func Load(ctx context.Context, a *cli.App, path, prefix string, f *Flags) (Tree, error) {
	return cli.Interruptible(ctx, func() (Tree, error) { return load(a, path, prefix, f) })
}

func load(a *cli.App, path, prefix string, f *Flags) (t Tree, err error) {
	if path != "-" { // the user may be typing
		defer a.Progress.Show("reading " + path)()
	}
	t, err = loadPath(a, path, prefix, f)
	if t.name = path; path == "-" {
		t.name = textfile.Stdin
	}
	if !f.InParts && isTooBig(t.name, err) {
		return t, fmt.Errorf("%w\nSplit it, or use apply --in-parts. Nothing was changed", err)
	}
	if t.Mistakes = append(t.Mistakes, mistakesIn(err)...); err != nil && t.Mistakes == nil {
		return t, err
	}
	if !t.imported && f.from != "" {
		return t, errors.New("--from needs an export of Consul or etcd\nCheck the file, or leave the flag out. Nothing was changed")
	}
	for _, key := range t.Keys() {
		v, before := t.Tree[key], len(t.Mistakes)
		if v.ContentType != "" && fsm.ContentTypeProblem(v.ContentType) != "" {
			t.Mistakes.add(v, 0, "the content type of %s must be visible ASCII of at most %d bytes", prefix+key, fsm.MaxContentTypeBytes)
		}
		if problem := fsm.KeyProblem(prefix + key); problem != "" {
			t.Mistakes.add(v, 0, "the key %q %s", prefix+key, problem)
		}
		if len(v.Data) > fsm.MaxValueBytes {
			t.Mistakes.add(v, 0, "the value of %s is longer than %d bytes, the limit of every store", prefix+key, fsm.MaxValueBytes)
		}
		if len(t.Mistakes) > before {
			delete(t.Tree, key)
		}
	}
	return t, nil
}

// Compare returns the changes that turn the stored keys into those of w, and all notes for their review.
func (w Tree) Compare(have *trees.Tree, prune bool) (_ []tree.Change, notes []string) {
	want := w.Tree
	if w.untyped {
		want = want.FillContentTypes(have.Values)
		for _, key := range w.typed {
			if v, kept := w.Tree[key]; kept {
				want[key] = v
			}
		}
	}
	changes := slices.DeleteFunc(tree.Compare(have.Values, want, prune), func(c tree.Change) bool {
		return c.Kind == tree.Delete && w.leftOut[c.Key]
	})
	changes, warnings := w.keepEarlier(have, changes)
	notes = slices.Concat(w.Notes, warnings, lookalikes(have, changes))
	if len(w.Tree) == 0 && len(changes) == 0 { // often the program that should have written it has failed
		notes = append(notes, w.name+": warning: contains no keys")
	}
	return changes, notes
}
