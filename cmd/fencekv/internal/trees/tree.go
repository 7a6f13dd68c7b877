package trees

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/textfile"
)

// Tree has the keys under a prefix that are in the store.
type Tree struct {
	Prefix    string
	Values    tree.Tree
	revisions map[string]uint64 // by key, without the prefix
	Revision  uint64            // of the store when it was read
	store     string            // its ID
}

// Read returns the keys that are under prefix now.
func Read(ctx context.Context, c *client.Client, prefix string) (*Tree, error) {
	return ReadAt(ctx, c, prefix, 0)
}

// ReadAt returns the keys that were under prefix at a revision. The revision 0 means now.
func ReadAt(ctx context.Context, c *client.Client, prefix string, revision uint64) (_ *Tree, err error) {
	var read *client.Tree
	if revision == 0 {
		read, err = c.Tree(ctx, prefix)
	} else {
		read, err = c.TreeAt(ctx, prefix, revision)
	}
	if err != nil {
		return nil, cli.AsRefusal(err)
	}
	t := &Tree{prefix, make(tree.Tree, len(read.Keys)), make(map[string]uint64, len(read.Keys)), read.Revision, read.StoreID}
	for key, k := range read.Keys {
		key = strings.TrimPrefix(key, prefix)
		t.Values[key] = tree.Value{Data: k.Value, ContentType: k.ContentType, Position: cli.VersionName(k.Version)}
		t.revisions[key] = k.Revision
	}
	return t, nil
}

// IsCurrent reports whether it is certain that no key under the prefix has changed since t was read.
// It asks with a watch, which begins with a bookmark if there are no changes. That is much cheaper
// than reading many pages again. For one page it is not, so isCurrent doesn't ask.
func (t *Tree) IsCurrent(ctx context.Context, c *client.Client) bool {
	if len(t.Values) <= wire.MaxPage {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second) // the node may have no room for a watch
	defer cancel()
	var first wire.WatchEvent
	answer, err := c.Do(ctx, client.Call{
		Method: http.MethodGet, Path: wire.RouteWatch,
		Query:  url.Values{"prefix": {t.Prefix}, "after": {wire.FormatNumber(t.Revision)}},
		Header: http.Header{"Accept": {wire.TypeLines}, wire.HeaderStore: {t.store}},
		Sink:   func(events io.Reader) error { return json.NewDecoder(events).Decode(&first) },
	})
	if err != nil {
		return false
	}
	now, err := wire.ParseNumber(answer.Header.Get(wire.HeaderRevision))
	return err == nil && first.Type == wire.WatchBookmark && first.Revision >= now
}

// ParsePrefix checks that prefix is valid and ends in a slash.
func ParsePrefix(prefix string) error {
	if !strings.HasSuffix(prefix, "/") {
		return fmt.Errorf("prefix %q must end in a slash", prefix)
	}
	if problem := fsm.ResourceProblem(prefix); problem != "" {
		return fmt.Errorf("prefix %q %s", prefix, problem)
	}
	return nil
}

// wantedTree has the keys that the user wants.
type wantedTree struct {
	tree.Tree
	name     string   // of its file or directory
	untyped  bool     // it comes from a format without content types
	typed    []string // those keys of an untyped directory whose files have content types
	Mistakes mistakes // the keys that they concern are not in Tree

	// These are for exports of Consul and etcd.
	imported bool
	leftOut  map[string]bool // keys of the export that are neither written nor pruned
	Notes    []string        // tell the user what was left out
}

// Load reads the wanted keys under prefix from a file or directory, or from standard input if
// path is -. Mistakes in the files are part of the result, so that the store can check the rest.
func Load(a *cli.App, path, prefix string, f *Flags) (t wantedTree, err error) {
	if path != "-" { // the user may be typing
		defer a.Progress.Show("reading " + path)()
	}
	t, err = loadPath(a, path, prefix, f)
	if t.name = path; path == "-" {
		t.name = textfile.Stdin
	}
	if !f.inParts && isTooBig(t.name, err) {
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

// Flags are the flags of diff, apply and import.
type Flags struct {
	format      string
	document    int
	files       string
	keepNewline bool
	from        string
	inParts     bool
	full        bool
	Prune       bool
	Revisions   bool

	// Only apply and import have these.
	Dry    bool
	Reason string
	Wait   time.Duration
}

func (f *Flags) DefineFormat(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.format, "format", "", "yaml, json, toml, env, properties, consul or etcd (default: from FILE)")
	cmd.Flags().IntVar(&f.document, "document", 0, "read only the YAML document with this `number` (default: all)")
	cmd.Flags().StringVar(&f.files, "files", "", "`how` to read the files in DIR: as values (default), as sections named after them, or merged")
	cmd.Flags().BoolVar(&f.keepNewline, "keep-newline", false, "in DIR, a value is its file byte for byte, with the newline at its end")
}

func (f *Flags) Define(cmd *cobra.Command) {
	f.DefineFormat(cmd)
	f.DefineFull(cmd)
	cmd.Flags().StringVar(&f.from, "from", "", "take the keys under this `prefix` from an export, and put them under PREFIX/")
	cmd.Flags().BoolVar(&f.inParts, "in-parts", false, "allow several transactions, for more than 4,000 changes or 4 MiB")
	cmd.Flags().BoolVar(&f.Prune, "prune", false, "delete the keys under PREFIX/ that are not in FILE")
	cmd.Flags().BoolVar(&f.Revisions, "revisions", false, "also show the store's revisions")
}

// Plan has the changes that turn the keys in the store into those of a file.
type Plan struct {
	Have    *Tree
	Want    wantedTree
	Changes []tree.Change
	Refused error // why the store would refuse the changes; only review sets it

	client *client.Client
	source wantedTree // Want without the notes of this plan
	mask   mask       // nil until it is read
	saved  *Saved     // nil unless the plan comes from diff --out
	done   progress   // of the saved plan; Changes has the rest

	byFolder bool // Split keeps folders whole where it can
}

// Refresh returns the plan for the keys that the store has now.
func (p *Plan) Refresh(ctx context.Context, f *Flags) (*Plan, error) {
	switch {
	case p.Have.IsCurrent(ctx, p.client):
		return p, nil
	case p.saved != nil:
		return p.saved.plan(ctx, p.client)
	}
	return p.source.Plan(ctx, p.client, p.Have.Prefix, f.Prune)
}

// Plan compares w with the keys under prefix.
func (w wantedTree) Plan(ctx context.Context, c *client.Client, prefix string, prune bool) (*Plan, error) {
	have, err := Read(ctx, c, prefix)
	if err != nil {
		return nil, err
	}
	return cli.Interruptible(ctx, func() (*Plan, error) {
		p := w.compare(have, prune)
		p.client, p.source = c, w
		return p, nil
	})
}

func (w wantedTree) compare(have *Tree, prune bool) *Plan {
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
	w.Notes = slices.Concat(w.Notes, lookalikes(have, changes))
	if len(w.Tree) == 0 && len(changes) == 0 { // often the program that should have written it has failed
		w.Notes = append(w.Notes, w.name+": warning: contains no keys")
	}
	return &Plan{Have: have, Want: w, Changes: changes}
}

// Review returns the plan for w, and asks the store whether it would accept it. If w has mistakes,
// the plan would be incomplete. The error then lists them, together with those that the store finds.
func (w wantedTree) Review(ctx context.Context, c *cli.Caller, path, prefix string, f *Flags) (*Plan, error) {
	if w.Mistakes != nil && len(w.Tree) == 0 {
		return nil, w.Mistakes
	}
	p, err := w.Plan(ctx, c.Client, prefix, f.Prune && w.Mistakes == nil)
	var found mistakes
	if err == nil {
		p.Refused = checkPlan(ctx, c, path, p, f)
		found, _ = errors.AsType[mistakes](p.Refused)
	}
	if w.Mistakes != nil {
		return nil, append(found, w.Mistakes...)
	}
	return p, err
}

func (p *Plan) Count(kind tree.Kind) int { return countKind(p.Changes, kind) }

// shownChange is a change in the output of -o json.
type shownChange struct {
	Key  string      `json:"key"`
	Kind tree.Kind   `json:"kind"`
	Have *shownValue `json:"have,omitempty"`
	Want *shownValue `json:"want,omitempty"`

	WriteOnly bool `json:"writeOnly,omitempty"` // Have and Want have no values then
}

type shownValue struct {
	wire.Value
	ContentType string `json:"contentType,omitempty"`
}

func shownBytes(data []byte, contentType string) *shownValue {
	return &shownValue{wire.MakeValue(data), contentType}
}

func showValue(v tree.Value, hidden bool) *shownValue {
	if hidden {
		return &shownValue{ContentType: v.ContentType}
	}
	return shownBytes(v.Data, v.ContentType)
}

// ShowChanges prints text, or the changes with -o json.
func ShowChanges(a *cli.App, prefix string, changes []tree.Change, text *term.DiffText) error {
	return (&Comparison{Prefix: prefix, Changes: changes}).print(a, text)
}

func (c *Comparison) print(a *cli.App, text *term.DiffText) error {
	if a.Flags.Output != cli.AsJSON {
		_, err := io.WriteString(a.Stdout, cmp.Or(text.String(), "no changes\n"))
		return err
	}
	shown := make([]shownChange, 0, len(c.Changes))
	for _, change := range c.Changes {
		s := shownChange{Key: c.Prefix + change.Key, Kind: change.Kind, WriteOnly: c.mask[change.Key]}
		if change.Kind != tree.Add {
			s.Have = showValue(change.Have, s.WriteOnly)
		}
		if change.Kind != tree.Delete {
			s.Want = showValue(change.Want, s.WriteOnly)
		}
		shown = append(shown, s)
	}
	return a.ShowAs(shown, nil)
}
