package config

import (
	"slices"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/internal/text/document"
)

// warnOfDroppedTypes warns if a format has only text, and a copy that is made from it would be another document.
func warnOfDroppedTypes(a *cli.App, t *trees.Tree, f tree.Format) {
	if f != tree.Env && f != tree.Properties {
		return
	}
	var dropped []string
	for name, v := range t.Values {
		kind, _ := document.ParseKind(t.Kinds[name])
		copied := document.Key{Data: []byte(v.Text())}
		if document.IsCapitalBoolean(copied.Data) {
			copied.Kind = string(document.Boolean)
		}
		if copied.Type() != trees.KeyOf(name, v, t.Kinds[name]).Type() || kind.Marks != 0 || kind.Joined != nil {
			dropped = append(dropped, name)
		}
	}
	if dropped == nil {
		return
	}
	cli.Notef(a, "warning: the export drops the type or name of %s, such as %s. To keep them, use YAML, JSON or TOML\n",
		term.CountOf(len(dropped), "key"), term.Printable(t.Prefix+slices.Min(dropped)))
}
