// Package treefile loads the keys that a user wants from files, directories and the exports of other
// stores, and says where in them a mistake is. It knows nothing of the keys that they will replace. Package treetypes
// chooses their types, and package treecheck words the warnings.
package treefile

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// Tree has the keys that the user wants.
type Tree struct {
	tree.Tree
	Kinds       tree.Kinds
	RecordKinds bool // each kind that the store lacks is a change
	Wording     Wording

	Name     string      // of its file or directory
	Format   tree.Format // empty for a directory or an export
	Untyped  bool        // it comes from a format without content types
	Origin   string      // the prefix that the keys were read from; empty for files
	Mistakes Mistakes    // the keys that they concern are not in Tree

	// These are for the result of Load.
	Strict     bool // the rules of version 2 apply
	IsOverride bool
	Empty      []EmptyFile  // those that are no mistakes
	Sections   []ParsedFile // the files of a directory that are sections
	Meanings   []OtherMeaning
	Encrypted  []EncryptedFile

	ExpandSetting string // that would replace its variables
	text          []byte // of a single file, which may have been a pipe

	// These are for the result of Merge.
	Layers  []Tree
	Owner   map[string]int // the layer of each key
	Exclude trees.Patterns

	// Words is for each of Layers. It has the keys with a word such as auto or flase over a boolean of an earlier layer.
	Words map[string]bool

	Accepted []Acceptance // see Accept

	// These are for a directory in which each file is a value.
	Dir   string
	Exact bool // --keep-newline was given

	// These are for exports of Consul and etcd.
	Imported bool
	LeftOut  map[string]bool // keys of the export that are neither written nor pruned
	Notes    []string        // tell the user what was left out
}

// FormatOf returns the format that v was parsed from, or "" if it is a whole file or comes from another store.
func (w Tree) FormatOf(v tree.Value) tree.Format {
	if file, line := SplitPosition(v.Position); w.Format == "" && w.Dir == "" && !w.Imported && line > 0 {
		format, _ := tree.FormatOf(file)
		return format
	}
	return w.Format
}

// FileOf returns the file in w.Dir that a key comes from.
func (w Tree) FileOf(key string) string { return filepath.Join(w.Dir, filepath.FromSlash(key)) }

// Flags say how to read files.
type Flags struct {
	format      string
	document    int
	expand      bool
	files       string
	keepNewline bool
	from        string
	recordKinds bool
	InParts     bool
	FromPrefix  []string // a list only to notice a second one
	Overrides   []string
	exclude     []string

	Target          string // the file that has set these flags, if any
	TargetVersion   int    // of that file, or 0 without one
	expandOverrides bool
	overridesFlag   *pflag.Flag // of expandOverrides, which follows expand unless it is given
	isOverride      bool        // these are the flags for a file of --override
}

// ParsingFlags are the flags that say how to parse FILE or DIR.
var ParsingFlags = []string{"format", "document", "expand", "files", "keep-newline", "from"}

func (f *Flags) DefineFormat(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.format, "format", "", "yaml, json, toml, env, properties, consul or etcd (default: from FILE)")
	cmd.Flags().IntVar(&f.document, "document", 0, "in YAML or properties, read only the document with this `number` (default: all)")
	cmd.Flags().BoolVar(&f.expand, "expand", false, "in each .env file, replace ${NAME} by the value that an earlier line sets")
	cmd.Flags().StringVar(&f.files, "files", "", "`how` to read the files in DIR: as values (default), as sections named after them, or merged")
	cmd.Flags().BoolVar(&f.keepNewline, "keep-newline", false, "in DIR, a value is its file byte for byte, with the newline at its end")
	cmd.Flags().StringVar(&f.from, "from", "", "take the keys under this `prefix` from an export, and put them under PREFIX/")
}

// DefineRecordKinds defines the flag that the warnings about types advise.
func (f *Flags) DefineRecordKinds(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.recordKinds, "record-kinds", false, "store the types and names of the file, even for unchanged values or an export without types")
}

// Define defines all flags, also those that only diff and apply have.
func (f *Flags) Define(cmd *cobra.Command) {
	f.DefineFormat(cmd)
	cmd.Flags().StringArrayVar(&f.FromPrefix, "from-prefix", nil, "take the keys from `OTHER/` or OTHER/@REVISION in the store, instead of FILE")
	cmd.Flags().StringArrayVar(&f.Overrides, "override", nil, "merge the keys of this `file` on top; repeatable, and later ones win")
	cmd.Flags().BoolVar(&f.expandOverrides, "expand-overrides", false, "like --expand, but only for --override (default: as --expand)")
	f.overridesFlag = cmd.Flags().Lookup("expand-overrides")
	cmd.Flags().StringArrayVar(&f.exclude, "exclude", nil, "neither write nor delete the keys that match `PATTERN`; repeatable")
	f.DefineRecordKinds(cmd)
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
	t.RecordKinds, t.Wording = f.recordKinds, f.wording()
	t.Strict, t.IsOverride, t.Exact = f.isStrict(), f.isOverride, f.keepNewline
	if t.ExpandSetting = "expand"; f.isOverride && !f.overridesFollowExpand() {
		t.ExpandSetting = "expand-overrides"
	}
	if t.Name = path; path == "-" {
		t.Name = textfile.Stdin
	}
	if !f.InParts && isTooBig(t.Name, err) {
		return t, fmt.Errorf("%w\nSplit it, or use apply --in-parts. Nothing was changed", err)
	}
	if t.Mistakes = append(t.Mistakes, mistakesIn(err)...); err != nil && t.Mistakes == nil {
		return t, err
	}
	t.explainProfiles(err)
	if !t.Imported && f.from != "" {
		return t, errors.New(t.Wording.Name("from") + " needs an export of Consul or etcd\nCheck the file, or leave the setting out. Nothing was changed")
	}
	t.checkKeys(prefix)
	t.checkEmpty()
	err = errors.Join(t.checkTargetInput(f), t.checkTargets(f))
	return t, err
}

// checkKeys turns the keys that no store would accept under prefix into mistakes.
func (t *Tree) checkKeys(prefix string) {
	t.refuseSegments(prefix)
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
}
