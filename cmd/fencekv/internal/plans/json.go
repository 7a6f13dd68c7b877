package plans

import (
	"cmp"
	"io"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// shownChange is a change in the output of -o json.
type shownChange struct {
	Key  string      `json:"key"`
	Kind tree.Kind   `json:"kind"`
	Have *shownValue `json:"have,omitempty"`
	Want *shownValue `json:"want,omitempty"`

	WriteOnly bool `json:"writeOnly,omitempty"` // Have and Want have no values then

	Hotfix        *hotfix `json:"hotfix,omitempty"`
	ReplaceHotfix bool    `json:"replaceHotfix,omitempty"` // only in a saved plan
}

type shownValue struct {
	wire.Value
	ContentType string `json:"contentType,omitempty"`
	Kind        string `json:"kind,omitempty"` // only if the text of the plan shows it
}

func showValue(v tree.Value, hidden bool) *shownValue {
	if hidden {
		return &shownValue{ContentType: v.ContentType}
	}
	return &shownValue{Value: wire.MakeValue(v.Data), ContentType: v.ContentType}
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
		s := shownChange{Key: c.Prefix + change.Key, Kind: change.Kind, WriteOnly: c.hidden.has(change.Key), Hotfix: c.hotfixes[change.Key]}
		s.ReplaceHotfix = c.replaceable[change.Key]
		if change.Kind != tree.Add {
			s.Have = showValue(change.Have, s.WriteOnly)
		}
		if change.Kind != tree.Delete {
			s.Want = showValue(change.Want, s.WriteOnly)
		}
		if c.kinds.matter(change) {
			s.Have.Kind, s.Want.Kind = c.kinds.have[change.Key], c.kinds.want[change.Key]
		}
		shown = append(shown, s)
	}
	return a.ShowAs(shown, nil)
}
