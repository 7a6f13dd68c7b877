package follow

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/safefile"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/cacheorigin"
	"github.com/fencekv/fencekv/internal/text/jsonerror"
)

// treeCache is the file that --cache names. It holds the last values that were read.
type treeCache struct {
	Prefix    string                 `json:"prefix"`    // one on each line
	Endpoints []string               `json:"endpoints"` // of the writer; 0.6.0 names none
	StoreID   string                 `json:"storeId,omitempty"`
	Revision  uint64                 `json:"revision"`
	Held      []uint64               `json:"held,omitempty"`
	At        time.Time              `json:"at"`
	Keys      map[string]cachedValue `json:"keys"`
}

type cachedValue struct {
	wire.Value
	ContentType string `json:"contentType,omitempty"`
	Kind        string `json:"kind,omitempty"`
	Leased      bool   `json:"leased,omitempty"`
	Missing     bool   `json:"missing,omitempty"`
}

// saveCache saves a tree. Only the user of this process can read the file.
func saveCache(path string, prefixes Layers, endpoints []string, t *client.Tree) error {
	c := treeCache{strings.Join(prefixes, "\n"), endpoints, t.StoreID, t.Revision, t.Held, time.Now().UTC(), map[string]cachedValue{}}
	for key, k := range t.Keys {
		c.Keys[key] = cachedValue{wire.MakeValue(k.Value), k.ContentType, k.Kind, k.Leased, k.Missing}
	}
	text, err := json.Marshal(c)
	if err != nil {
		return err
	}
	_ = safefile.MakePrivate(path) // the new file gets this one's mode. If that is another user's, it is narrowed below
	if err := safefile.ReplaceAll(safefile.Content{Path: path, Mode: 0o600, Bytes: text}); err != nil {
		return err
	}
	return safefile.MakePrivate(path)
}

// warnOfFlawedCache warns of a flaw that the next write would hide until an outage.
func (f *ConsumerFlags) warnOfFlawedCache(a *cli.App) {
	flaw := cacheorigin.FindFlaw(f.Cache, func() error {
		_, _, err := f.readCache(a)
		return err
	})
	if flaw != nil {
		cli.Notef(a, "fencekv: warning: %v\n", flaw)
	}
}

// LoadCache returns the saved tree to use instead of the store's, and when it was saved. Its keys that
// expire count as missing, so they get time to return when the store does.
func (f *ConsumerFlags) LoadCache(a *cli.App) (*client.Tree, string, error) {
	t, at, err := f.readCache(a)
	if _, namesFile := errors.AsType[*os.PathError](err); namesFile {
		return nil, "", err
	}
	if err != nil {
		return nil, "", fmt.Errorf("%s: %w", f.Cache, err)
	}
	for key, k := range t.Keys {
		k.Missing = k.Leased
		t.Keys[key] = k
	}
	f.loaded = t
	return t, at, nil
}

// readCache returns the tree as it was saved, and when that was. Afterwards only its owner can read the file.
func (f *ConsumerFlags) readCache(a *cli.App) (*client.Tree, string, error) {
	text, err := os.ReadFile(f.Cache)
	if err != nil {
		return nil, "", err
	}
	var c treeCache
	if err := jsonerror.Unmarshal(text, &c); err != nil {
		return nil, "", fmt.Errorf("it is damaged: %w", err)
	}
	if c.Prefix != strings.Join(f.Prefix, "\n") {
		return nil, "", fmt.Errorf("it has the values of another prefix, %q", c.Prefix)
	}
	_ = safefile.MakePrivate(f.Cache) // a cache that is read-only, or another user's, is still good for a start
	if err := cacheorigin.Check(c.Endpoints, a.Flags.Endpoints); err != nil && f.strictCache {
		return nil, "", fmt.Errorf("%w, or pass --strict-cache=false", err)
	}
	t := &client.Tree{Revision: c.Revision, StoreID: c.StoreID, Held: c.Held, Keys: map[string]client.TreeKey{}}
	for key, v := range c.Keys {
		value, err := v.Bytes()
		if err != nil {
			return nil, "", fmt.Errorf("the value of %s %w", key, err)
		}
		t.Keys[key] = client.TreeKey{Value: value, ContentType: v.ContentType, Kind: v.Kind, Leased: v.Leased, Missing: v.Missing}
	}
	return t, c.At.Format(time.RFC3339), nil
}
