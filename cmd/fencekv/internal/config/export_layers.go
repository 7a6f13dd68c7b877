package config

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/follow"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/redact"
)

// completeLayers makes both forms of export alike. Afterwards layers has all prefixes, and the returned arguments
// begin with the last one.
func completeLayers(cmd *cobra.Command, args []string, layers *follow.Layers, showLayers bool) ([]string, error) {
	switch {
	case *layers == nil:
		*layers = follow.Layers{args[0]}
	case len(args) == 2 || len(args) == 1 && strings.HasSuffix(args[0], "/"):
		return nil, errors.New("with --prefix, the only argument is the file to write\nGive each prefix with --prefix")
	default:
		args = append([]string{layers.Top()}, args...)
	}
	for _, prefix := range *layers {
		if err := trees.ParsePrefix(prefix); err != nil {
			return nil, err
		}
	}
	switch {
	case !showLayers:
		return args, nil
	case len(args) == 2 && args[1] != "-":
		return nil, errors.New("--show-layers prints a table, and writes no file\nLeave out the file")
	}
	return args, cli.RefuseFlags(cmd, "--show-layers", "format", "typed", "mode")
}

// merged has the keys that a consumer of some prefixes gets.
type merged struct {
	layers follow.Layers
	stored *client.Tree // of all layers
	values tree.Tree    // the position of each is its layer
}

// readMerged reads the layers at one revision, which is 0 for now. Each must have keys.
func readMerged(ctx context.Context, c *client.Client, layers follow.Layers, revision uint64) (*merged, error) {
	stored, err := readLayers(ctx, c, layers, revision)
	if err != nil {
		return nil, cli.AsRefusal(err)
	}
	for _, prefix := range layers {
		if len(follow.Layers{prefix}.Values(stored)) == 0 {
			return nil, noKeysAt(prefix, revision)
		}
	}
	return &merged{layers, stored, layers.Values(stored)}, nil
}

func readLayers(ctx context.Context, c *client.Client, layers follow.Layers, revision uint64) (*client.Tree, error) {
	if revision == 0 {
		return layers.Read(ctx, c)
	}
	all := &client.Tree{Keys: map[string]client.TreeKey{}, Revision: revision}
	for _, prefix := range layers {
		t, err := c.TreeAt(ctx, prefix, revision)
		if err != nil {
			return nil, err
		}
		maps.Copy(all.Keys, t.Keys)
	}
	return all, nil
}

// tree returns the keys as if they were all under the last prefix. A format with sections gets the document of the
// clients, in which a value and a section replace each other. In a flat one, as for exec, a key replaces only one with
// the same name. A key that expires replaces none, because an export leaves it out.
func (m *merged) tree(f tree.Format) *trees.Tree {
	t := &trees.Tree{Prefix: m.layers.Top(), Values: tree.Tree{}, Leased: tree.Tree{}, Kinds: tree.Kinds{}, Revision: m.stored.Revision}
	for _, prefix := range m.layers {
		for name, v := range (follow.Layers{prefix}).Values(m.stored) {
			if k := m.stored.Keys[prefix+name]; k.Leased {
				t.Leased[name] = v
			} else {
				t.Values[name], t.Kinds[name] = v, k.Kind
			}
		}
	}
	if treefile.HasTypes(f) {
		inDocument := m.layers.Document(m.stored)
		maps.DeleteFunc(t.Values, func(name string, _ tree.Value) bool {
			_, kept := inDocument[name]
			return !kept
		})
	}
	return t
}

// layeredKey is a row of export --show-layers.
type layeredKey struct {
	Key string `json:"key"` // without a prefix
	wire.Value
	Type      string   `json:"type"`
	Layer     string   `json:"layer"`
	Overrides []string `json:"overrides,omitempty"` // the earlier layers that have the key
	WriteOnly bool     `json:"writeOnly,omitempty"` // there is no value then
}

// readHidden returns what to show for each name that is writeOnly in any layer, or has a password. But a layer in which
// every name is writeOnly, such as one for passwords, hides only those that it has.
func (m *merged) readHidden(ctx context.Context, c *client.Client) (map[string]string, error) {
	const anyName = "a-name-that-no-schema-lists"
	var keys []string
	for _, prefix := range m.layers {
		keys = append(keys, prefix+anyName)
		for name := range m.values {
			keys = append(keys, prefix+name)
		}
	}
	marks, err := c.WriteOnlyMarks(ctx, keys)
	hidden := map[string]string{}
	for name, v := range m.values {
		isWriteOnly := slices.ContainsFunc(m.layers, func(prefix string) bool {
			_, has := m.stored.Keys[prefix+name]
			return marks[prefix+name] && (has || !marks[prefix+anyName])
		})
		switch _, isMarked := marks[v.Position+name]; {
		case isWriteOnly:
			hidden[name] = "(hidden: writeOnly)"
		case !isMarked && redact.FindPasswords(v.Position+name, v.Data) != nil:
			hidden[name] = "(hidden)"
		}
	}
	return hidden, err
}

// show prints each value with its layer.
func (m *merged) show(ctx context.Context, a *cli.App, c *client.Client) error {
	hidden, err := m.readHidden(ctx, c)
	if err != nil {
		return cli.AsRefusal(err)
	}
	var keys []layeredKey
	sheet := term.Sheet{Head: []string{"key", "layer", "overrides", "type", "value"}, Optional: []string{"type", "overrides"}}
	for _, name := range m.values.Keys() {
		v := m.values[name]
		k := layeredKey{Key: name, Layer: v.Position, Type: string(trees.KeyOf(name, v, m.stored.Keys[v.Position+name].Kind).Type())}
		for _, prefix := range m.layers {
			if _, has := m.stored.Keys[prefix+name]; has && prefix != k.Layer {
				k.Overrides = append(k.Overrides, prefix)
			}
		}
		shown := hidden[name]
		if k.WriteOnly = shown != ""; !k.WriteOnly {
			k.Value, shown = wire.MakeValue(v.Data), term.ShortValue(v.Data)
		}
		keys, sheet.Rows = append(keys, k), append(sheet.Rows, []string{name, k.Layer, strings.Join(k.Overrides, ", "), k.Type, shown})
	}
	return a.ShowAs(keys, func() term.Sheet { return sheet })
}
