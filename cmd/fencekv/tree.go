package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// keyTree has the keys under a prefix that are in the store.
type keyTree struct {
	prefix    string
	values    tree.Tree
	revisions map[string]uint64 // by key, without the prefix
	revision  uint64            // of the store when it was read
	store     string            // its ID
}

func readTree(ctx context.Context, c *client.Client, prefix string) (*keyTree, error) {
	now, err := c.Tree(ctx, prefix)
	if err != nil {
		return nil, asRefusal(err)
	}
	t := &keyTree{prefix, make(tree.Tree, len(now.Keys)), make(map[string]uint64, len(now.Keys)), now.Revision, now.StoreID}
	for key, k := range now.Keys {
		key = strings.TrimPrefix(key, prefix)
		t.values[key] = tree.Value{Data: k.Value, ContentType: k.ContentType, Position: versionName(k.Version)}
		t.revisions[key] = k.Revision
	}
	return t, nil
}

// isCurrent reports whether it is certain that no key under the prefix has changed since t was read.
// It asks with a watch, which begins with a bookmark if there are no changes. That is much cheaper
// than reading many pages again. For one page it is not, so isCurrent doesn't ask.
func (t *keyTree) isCurrent(ctx context.Context, c *client.Client) bool {
	if len(t.values) <= wire.MaxPage {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second) // the node may have no room for a watch
	defer cancel()
	var first wire.WatchEvent
	answer, err := c.Do(ctx, client.Call{
		Method: http.MethodGet, Path: wire.RouteWatch,
		Query:  url.Values{"prefix": {t.prefix}, "after": {wire.FormatNumber(t.revision)}},
		Header: http.Header{"Accept": {wire.TypeLines}, wire.HeaderStore: {t.store}},
		Sink:   func(events io.Reader) error { return json.NewDecoder(events).Decode(&first) },
	})
	if err != nil {
		return false
	}
	now, err := wire.ParseNumber(answer.Header.Get(wire.HeaderRevision))
	return err == nil && first.Type == wire.WatchBookmark && first.Revision >= now
}

// parsePrefix checks that prefix is valid and ends in a slash.
func parsePrefix(prefix string) error {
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
	untyped  bool     // it comes from a format without content types
	mistakes mistakes // the keys that they concern are not in Tree

	// These are for exports of Consul and etcd.
	imported bool
	leftOut  map[string]bool // keys of the export that are neither written nor pruned
	notes    []string        // tell the user what was left out
}

// loadTree reads the wanted keys under prefix from a file or directory, or from standard input if
// path is -. Mistakes in the files are part of the result, so that the store can check the rest.
func (a *app) loadTree(path, prefix string, f *treeFlags) (t wantedTree, err error) {
	if path != "-" { // the user may be typing
		defer a.progress.show("reading " + path)()
	}
	if info, failed := os.Stat(path); path != "-" && f.format == "" && failed == nil && info.IsDir() {
		load := tree.Load
		if f.keepNewline {
			load = tree.LoadExact
		}
		t.untyped = true
		t.Tree, err = load(path)
	} else {
		t, err = a.loadFile(path, prefix, f)
	}
	if t.mistakes = append(t.mistakes, mistakesIn(err)...); err != nil && t.mistakes == nil {
		return t, err
	}
	if !t.imported && (f.from != "" || f.inParts) {
		return t, errors.New("--from and --in-parts need an export of Consul or etcd\nCheck the file, or leave the flag out. Nothing was changed")
	}
	for _, key := range t.Keys() {
		v, before := t.Tree[key], len(t.mistakes)
		if v.ContentType != "" && fsm.ContentTypeProblem(v.ContentType) != "" {
			t.mistakes.add(v, "", "the content type of %s must be visible ASCII of at most %d bytes", prefix+key, fsm.MaxContentTypeBytes)
		}
		if problem := fsm.KeyProblem(prefix + key); problem != "" {
			t.mistakes.add(v, "", "the key %q %s", prefix+key, problem)
		}
		if len(v.Data) > fsm.MaxValueBytes {
			t.mistakes.add(v, "", "the value of %s is longer than %d bytes, the limit of every store", prefix+key, fsm.MaxValueBytes)
		}
		if len(t.mistakes) > before {
			delete(t.Tree, key)
		}
	}
	return t, nil
}

// loadFile reads a file of configuration or an export. It reads only once, so path can be a pipe.
func (a *app) loadFile(path, prefix string, f *treeFlags) (t wantedTree, err error) {
	format := tree.Format(f.format)
	var text []byte
	if path == "-" {
		path, format = "standard input", cmp.Or(format, tree.YAML)
		text, err = io.ReadAll(a.stdin)
	} else {
		text, err = os.ReadFile(path)
	}
	if err != nil {
		return t, err
	}
	text = bytes.TrimPrefix(text, []byte("\ufeff"))
	if named, _ := tree.FormatOf(path); cmp.Or(format, named) != tree.TOML { // a table begins like a list of Consul
		format = cmp.Or(detectExport(text), format)
	}
	switch format {
	case formatConsul, formatEtcd:
		return importTree(path, format, text, f.from, prefix)
	case "":
		if format, err = tree.FormatOf(path); err != nil {
			return t, err
		}
	}
	t.untyped = format == tree.Env
	if t.Tree, err = tree.Parse(path, format, text); errors.Is(err, tree.ErrFormat) {
		err = fmt.Errorf("--format %w, or consul or etcd for an export", err)
	}
	return t, err
}

// treeFlags are the flags of diff, apply and import.
type treeFlags struct {
	format      string
	keepNewline bool
	from        string
	inParts     bool
	prune       bool
	revisions   bool

	// Only apply and import have these.
	dry    bool
	reason string
	wait   time.Duration
}

func (f *treeFlags) defineFormat(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.format, "format", "", "yaml, json, toml, env, consul or etcd (default: from FILE)")
	cmd.Flags().BoolVar(&f.keepNewline, "keep-newline", false, "in DIR, a newline at the end of a file is part of the value")
}

func (f *treeFlags) define(cmd *cobra.Command) {
	f.defineFormat(cmd)
	cmd.Flags().StringVar(&f.from, "from", "", "take the keys under this `prefix` from an export, and put them under PREFIX/")
	cmd.Flags().BoolVar(&f.inParts, "in-parts", false, "allow several transactions for a large export")
	cmd.Flags().BoolVar(&f.prune, "prune", false, "delete the keys under PREFIX/ that are not in FILE")
	cmd.Flags().BoolVar(&f.revisions, "revisions", false, "also show the store's revisions")
}

// changePlan has the changes that turn the keys in the store into those of a file.
type changePlan struct {
	have    *keyTree
	want    wantedTree
	changes []tree.Change
	refused error // why the store would refuse the changes; only review sets it
}

// plan compares w with the keys under prefix.
func (w wantedTree) plan(ctx context.Context, c *client.Client, prefix string, prune bool) (*changePlan, error) {
	have, err := readTree(ctx, c, prefix)
	if err != nil {
		return nil, err
	}
	want := w.Tree
	if w.untyped {
		want = want.FillContentTypes(have.values)
	}
	changes := slices.DeleteFunc(tree.Compare(have.values, want, prune), func(c tree.Change) bool {
		return c.Kind == tree.Delete && w.leftOut[c.Key]
	})
	return &changePlan{have: have, want: w, changes: changes}, nil
}

// review returns the plan for w, and asks the store whether it would accept it. If w has mistakes,
// the plan would be incomplete. The error then lists them, together with those that the store finds.
func (w wantedTree) review(ctx context.Context, c *client.Client, path, prefix string, f *treeFlags) (*changePlan, error) {
	if w.mistakes != nil && len(w.Tree) == 0 {
		return nil, w.mistakes
	}
	p, err := w.plan(ctx, c, prefix, f.prune && w.mistakes == nil)
	var found mistakes
	if err == nil {
		p.refused = checkPlan(ctx, c, path, p, f)
		found, _ = errors.AsType[mistakes](p.refused)
	}
	if w.mistakes != nil {
		return nil, append(found, w.mistakes...)
	}
	return p, err
}

func (p *changePlan) count(kind tree.Kind) (n int) {
	for _, c := range p.changes {
		if c.Kind == kind {
			n++
		}
	}
	return n
}

// show prints the plan for a review.
func (p *changePlan) show(a *app, revisions bool) error {
	d := &diffText{screen: a.screenOf(a.stdout)}
	for _, c := range p.changes {
		c.Have.Position += atRevision(revisions && c.Kind != tree.Add, p.have.revisions[c.Key])
		d.change(p.have.prefix+c.Key, c)
		d.WriteByte('\n')
	}
	if at := atRevision(revisions, p.have.revision); len(p.changes) == 0 {
		d.line("", "", "no changes: "+p.have.prefix+" already matches"+at)
	} else {
		d.line("", "", fmt.Sprintf("plan%s: %d to add, %d to update, %d to delete", at, p.count(tree.Add), p.count(tree.Update), p.count(tree.Delete)))
	}
	err := showChanges(a, p.have.prefix, p.changes, d)
	for _, note := range p.want.notes { // last, so that a long plan doesn't hide them
		notef(a, "%s\n", note)
	}
	return err
}

// shownChange is a change in the output of -o json.
type shownChange struct {
	Key  string      `json:"key"`
	Kind tree.Kind   `json:"kind"`
	Have *shownValue `json:"have,omitempty"`
	Want *shownValue `json:"want,omitempty"`
}

type shownValue struct {
	wire.Value
	ContentType string `json:"contentType,omitempty"`
}

func shownBytes(data []byte, contentType string) *shownValue {
	return &shownValue{wire.MakeValue(data), contentType}
}

// showChanges prints text, or the changes with -o json.
func showChanges(a *app, prefix string, changes []tree.Change, text *diffText) error {
	if a.flags.output != asJSON {
		_, err := io.WriteString(a.stdout, cmp.Or(text.String(), "no changes\n"))
		return err
	}
	shown := make([]shownChange, 0, len(changes))
	for _, c := range changes {
		s := shownChange{Key: prefix + c.Key, Kind: c.Kind}
		if c.Kind != tree.Add {
			s.Have = shownBytes(c.Have.Data, c.Have.ContentType)
		}
		if c.Kind != tree.Delete {
			s.Want = shownBytes(c.Want.Data, c.Want.ContentType)
		}
		shown = append(shown, s)
	}
	return a.showAs(shown, nil)
}
