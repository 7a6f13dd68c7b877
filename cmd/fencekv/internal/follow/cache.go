package follow

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/safefile"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// treeCache is the file that --cache names. It holds the last values that were read.
type treeCache struct {
	Prefix   string                 `json:"prefix"` // one on each line
	StoreID  string                 `json:"storeId,omitempty"`
	Revision uint64                 `json:"revision"`
	Held     []uint64               `json:"held,omitempty"`
	At       time.Time              `json:"at"`
	Keys     map[string]cachedValue `json:"keys"`
}

type cachedValue struct {
	wire.Value
	ContentType string `json:"contentType,omitempty"`
	Kind        string `json:"kind,omitempty"`
	Leased      bool   `json:"leased,omitempty"`
	Missing     bool   `json:"missing,omitempty"`
}

// saveCache saves a tree. Only the user of this process can read the file.
func saveCache(path string, prefixes Layers, t *client.Tree) error {
	c := treeCache{strings.Join(prefixes, "\n"), t.StoreID, t.Revision, t.Held, time.Now().UTC(), map[string]cachedValue{}}
	for key, k := range t.Keys {
		c.Keys[key] = cachedValue{wire.MakeValue(k.Value), k.ContentType, k.Kind, k.Leased, k.Missing}
	}
	text, err := json.Marshal(c)
	if err != nil {
		return err
	}
	return safefile.ReplaceAll(safefile.Content{Path: path, Mode: 0o600, Bytes: text})
}

// LoadCache returns the saved tree to use instead of the store's, and when it was saved. Its keys that
// expire count as missing, so they get time to return when the store does.
func LoadCache(path string, prefixes Layers) (*client.Tree, string, error) {
	t, at, err := readCache(path, prefixes)
	if err != nil {
		return nil, "", err
	}
	for key, k := range t.Keys {
		k.Missing = k.Leased
		t.Keys[key] = k
	}
	return t, at, nil
}

// readCache returns the tree as it was saved, and when that was.
func readCache(path string, prefixes Layers) (*client.Tree, string, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, "", err
	}
	var c treeCache
	if err := json.Unmarshal(text, &c); err != nil {
		return nil, "", fmt.Errorf("%s: %w", path, err)
	}
	if c.Prefix != strings.Join(prefixes, "\n") {
		return nil, "", fmt.Errorf("%s has the values of another prefix, %q", path, c.Prefix)
	}
	t := &client.Tree{Revision: c.Revision, StoreID: c.StoreID, Held: c.Held, Keys: map[string]client.TreeKey{}}
	for key, v := range c.Keys {
		value, err := v.Bytes()
		if err != nil {
			return nil, "", fmt.Errorf("%s: value of %s %w", path, key, err)
		}
		t.Keys[key] = client.TreeKey{Value: value, ContentType: v.ContentType, Kind: v.Kind, Leased: v.Leased, Missing: v.Missing}
	}
	return t, c.At.Format(time.RFC3339), nil
}
