package trees

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/document"
)

// Tree has the keys under a prefix that are in the store. Keys that expire are no part of it.
type Tree struct {
	Prefix    string
	Values    tree.Tree
	Leased    tree.Tree         // the keys that expire
	Kinds     tree.Kinds        // of those keys that have one
	Revisions map[string]uint64 // of all keys, without the prefix
	Revision  uint64            // of the store when it was read
	Store     string            // its ID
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
	t := &Tree{prefix, make(tree.Tree, len(read.Keys)), tree.Tree{}, tree.Kinds{}, make(map[string]uint64, len(read.Keys)), read.Revision, read.StoreID}
	for key, k := range read.Keys {
		key = strings.TrimPrefix(key, prefix)
		t.Add(key, tree.Value{Data: k.Value, ContentType: k.ContentType, Position: cli.VersionName(k.Version)}, k.Kind, k.Leased)
		t.Revisions[key] = k.Revision
	}
	return t, nil
}

// Add puts a key among the values, or among the keys that expire. It leaves out the record of a job, so that
// no plan deletes it or brings an old one back.
func (t *Tree) Add(key string, v tree.Value, kind string, leased bool) {
	if document.IsJobRecord(v.ContentType) {
		return
	}
	if kind != "" {
		t.Kinds[key] = kind
	}
	if leased {
		t.Leased[key] = v
	} else {
		t.Values[key] = v
	}
}

// IsCurrent reports whether it is certain that no key under the prefix has changed since t was read.
// Asking is much cheaper than reading many pages again. For one page it is not, so IsCurrent doesn't ask.
func (t *Tree) IsCurrent(ctx context.Context, c *client.Client) bool {
	if len(t.Values) <= wire.MaxPage {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second) // the node may have no room for a watch
	defer cancel()
	return cli.IsUnchanged(ctx, c, t.Store, t.Prefix, t.Revision)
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
