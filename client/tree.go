package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
)

// Tree holds all keys that begin with a prefix, as they were at one revision of the store.
type Tree struct {
	Revision uint64
	Keys     map[string]TreeKey
	// StoreID says which store the keys come from. Revisions of different stores can't be compared.
	StoreID string
	// Held has the revisions of the changes that a [Gate] has kept out, because your program is not admitted
	// to them yet.
	Held []uint64
	// Canary says that a [Gate] has let a change through that stages still hold back from others. Don't save
	// such a Tree for a later start, because a new process is not admitted. It needs [Gate.WithCanaries].
	Canary bool
}

// TreeKey is the value of a key in a Tree.
type TreeKey struct {
	Value       []byte
	ContentType string // empty if the writer gave none
	Kind        string // what the value is in a document, see Op.WithKind; empty if that is not known
	Revision    uint64 // when the value was written; pass it to AtRevision
	Version     uint64 // counts the writes to the key

	// Leased says that the key expires, so it is not configuration.
	Leased bool
	// Missing says that the store lacks the key, and that only [KeepLeased] keeps it in the Tree.
	Missing bool
}

// isConfigured reports whether t has keys that don't expire.
func (t *Tree) isConfigured() bool {
	return t.hasKey(func(_ string, k TreeKey) bool { return !k.Leased })
}

// hasKey reports whether matches is true for a key of t.
func (t *Tree) hasKey(matches func(key string, k TreeKey) bool) bool {
	for key, k := range t.Keys {
		if matches(key, k) {
			return true
		}
	}
	return false
}

// treeTries is how often Tree starts again if the store dropped a revision while Tree was reading
// it.
const treeTries = 5

// Tree returns all keys that begin with prefix, with their values. They are all from the same
// revision, which includes every write that was confirmed before the call. Use Follow to stay up to
// date.
//
// It returns a [CompactedError] if the keys change so fast that the store drops each revision
// before the client has read it.
func (c *Client) Tree(ctx context.Context, prefix string) (t *Tree, err error) {
	for range treeTries {
		t, err = c.readTree(ctx, prefix)
		if _, compacted := errors.AsType[*CompactedError](err); !compacted {
			break
		}
	}
	return t, err
}

func (c *Client) readTree(ctx context.Context, prefix string, options ...ReadOption) (*Tree, error) {
	t := &Tree{Keys: map[string]TreeKey{}}
	for page, err := range c.pages(ctx, prefix, append(options, Values()), true) {
		if err == nil {
			err = t.addPage(page)
		}
		if err != nil {
			return nil, err
		}
	}
	return t, nil
}

func (t *Tree) addPage(page storePage) error {
	t.Revision, t.StoreID = page.StoreRevision, page.store
	if len(t.Keys) == 0 && page.tree != nil {
		t.Keys = page.tree
		return nil
	}
	maps.Copy(t.Keys, page.tree)
	for _, k := range page.Keys {
		if err := t.set(k.Key, k.ValueMeta, k.Value); err != nil {
			return err
		}
	}
	return nil
}

// readTreePage reads a page in the compact form.
func readTreePage(body io.Reader) (*storePage, error) {
	r := link.NewTreeReader(io.LimitReader(body, maxAnswer))
	head := r.Page()
	keys := make(map[string]TreeKey, head.Keys)
	for range head.Keys {
		k, traits := r.Key(), r.Traits()
		keys[k.Key] = TreeKey{Value: k.Value, ContentType: k.ContentType, Kind: traits.Kind, Revision: k.Revision, Version: k.Version, Leased: traits.Leased}
	}
	return &storePage{Page: &Page{Next: head.Next, Read: wire.Read{StoreRevision: head.Revision}}, tree: keys}, r.End()
}

// set stores a key from a list or a watch in t.
func (t *Tree) set(key string, meta wire.ValueMeta, v wire.Value) error {
	value, err := v.Bytes()
	if err != nil {
		return fmt.Errorf("read value of %s: %w", key, err)
	}
	t.Keys[key] = TreeKey{Value: value, ContentType: meta.ContentType, Kind: meta.Kind, Revision: meta.Revision, Version: meta.Version, Leased: meta.Leased}
	return nil
}
