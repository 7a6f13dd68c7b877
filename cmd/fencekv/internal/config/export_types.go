package config

import (
	"slices"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/internal/text/document"
)

// warnOfDroppedTypes warns if a copy that is made from an export of t would be another document.
func warnOfDroppedTypes(a *cli.App, t *trees.Tree, f tree.Format, typed bool) {
	onlyText := f == tree.Env || f == tree.Properties
	if typed && !onlyText {
		return
	}
	var dropped []string
	for name, v := range t.Values {
		kind, _ := document.ParseKind(t.Kinds[name])
		copied := trees.KeyOf(name, v, term.Mark(v.ContentType == "", string(document.String)))
		if onlyText {
			copied = document.Key{Data: []byte(v.Text())}
		}
		if copied.Type() != trees.KeyOf(name, v, t.Kinds[name]).Type() || kind.Marks != 0 || kind.Joined != nil {
			dropped = append(dropped, name)
		}
	}
	if dropped == nil {
		return
	}
	advice := "add --typed"
	if onlyText {
		advice = "use --typed with YAML, JSON or TOML"
	}
	cli.Notef(a, "warning: the export drops the type or name of %s, such as %s. To keep them, %s\n",
		term.CountOf(len(dropped), "key"), term.Printable(t.Prefix+slices.Min(dropped)), advice)
}
