package plans

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treecheck"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/text/document"
)

// dropSettled removes the changes of only a kind that a schema would turn into the stored one again.
func (p *Plan) dropSettled(ctx context.Context, c *client.Client) error {
	onlyKind := func(c tree.Change) bool { return c.Kind == tree.Update && c.Have.Equal(c.Want) }
	if !slices.ContainsFunc(p.Changes, onlyKind) {
		return nil
	}
	for _, part := range p.Split(fsm.MaxTxnOps) {
		_, chosen, err := c.CheckKinds(ctx, p.Have.Prefix, p.Ops(part)) // checkPlan reports the refusals
		if err != nil {
			return cli.AsRefusal(err)
		}
		p.takeKinds(part, chosen)
	}
	p.Changes = slices.DeleteFunc(p.Changes, func(c tree.Change) bool {
		have, want := kindPair{p.Have.Kinds, p.Want.Kinds}.of(c.Key)
		have.Settled, want.Settled = false, false
		return onlyKind(c) && have.String() == want.String()
	})
	return nil
}

// takeKinds gives changes the kinds that schemas have chosen for them.
func (p *Plan) takeKinds(changes []tree.Change, chosen map[string]string) {
	for _, c := range changes {
		if kind := chosen[p.Have.Prefix+c.Key]; kind != "" && p.Want.Kinds != nil {
			p.Want.Kinds[c.Key] = kind
		}
	}
}

// noteChosenKinds makes the plan show the kinds that the store will record, and warn of keys that are older than
// their schema. A saved plan stays as it was reviewed.
func (p *Plan) noteChosenKinds(chosen map[string]string) {
	if p.saved != nil {
		return
	}
	p.takeKinds(p.Changes, chosen)
	for _, c := range p.Changes {
		delete(chosen, p.Have.Prefix+c.Key)
	}
	warnings := slices.Concat(treecheck.WarnOfOlderKeys(p.Want, p.Have, chosen), treecheck.WarnOfUnclear(p.Want, p.Have.Prefix, p.Changes),
		treecheck.WarnOfGuesses(p.source, p.Have, p.Changes, p.Want.Kinds))
	p.Want.Notes = slices.Concat(p.Want.Notes, warnings)
	p.source.Notes = slices.Concat(p.source.Notes, warnings) // for Refresh
}

// kindPair has the kinds on both sides of a comparison.
type kindPair struct{ have, want tree.Kinds }

// compare is tree.Compare for stored keys. A kind makes a difference only if both sides have a type.
func (k kindPair) compare(have, want tree.Tree) []tree.Change {
	return k.compareBy(have, want, func(a, b document.Kind) bool {
		a.Settled, b.Settled = false, false
		return a.Type != document.Unknown && b.Type != document.Unknown && a.String() != b.String()
	})
}

func (k kindPair) compareBy(have, want tree.Tree, differ func(a, b document.Kind) bool) []tree.Change {
	changes := tree.Compare(have, want, true)
	for key, v := range want {
		if before, exists := have[key]; exists && before.Equal(v) && differ(k.of(key)) {
			changes = append(changes, tree.Change{Key: key, Kind: tree.Update, Have: before, Want: v})
		}
	}
	trees.SortChanges(changes)
	return changes
}

func (k kindPair) of(key string) (have, want document.Kind) {
	have, _ = document.ParseKind(k.have[key])
	want, _ = document.ParseKind(k.want[key])
	return have, want
}

// matter reports whether a reviewer needs the kinds of a change, because its bytes don't show what happens.
func (k kindPair) matter(c tree.Change) bool {
	have, want := k.of(c.Key)
	switch {
	case c.Kind != tree.Update || k.have[c.Key] == k.want[c.Key]:
		return false
	case c.Have.Equal(c.Want):
		return true
	case have.Type == document.Unknown || want.Type == document.Unknown:
		return false
	}
	looks := trees.KeyOf(c.Key, c.Want, "").Type()
	return !slices.Equal(have.Joined, want.Joined) || have.Type != want.Type && have.Type == looks
}

// write adds the kinds of a change to its text, if they matter.
func (k kindPair) write(d *term.DiffText, c tree.Change) {
	if !k.matter(c) {
		return
	}
	have, want := k.of(c.Key)
	withNames := !slices.Equal(have.Joined, want.Joined)
	d.Line(term.Red, "-", describeKind(c.Key, have, withNames))
	d.Line(term.Green, "+", describeKind(c.Key, want, withNames))
}

func describeKind(key string, kind document.Kind, withNames bool) string {
	text := "type " + cmp.Or(string(kind.Type), "not recorded") + term.Mark(kind.Settled && kind.Type != document.Unknown, ", from the schema")
	if kind.Marks != 0 {
		text += fmt.Sprintf(", with dates or floats %x", kind.Marks)
	}
	if withNames {
		text += ", at " + strings.Join(kind.Names(key), " > ")
	}
	return "(" + term.Printable(text) + ")"
}
