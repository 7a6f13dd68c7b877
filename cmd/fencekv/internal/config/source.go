package config

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/plans"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treecheck"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/shell"
)

// source is where diff and apply get the wanted keys from.
type source struct {
	name   string   // a path, or else the value of --from-prefix
	stored treeName // zero for a path
	prefix string   // that gets the keys
}

// hasSource reports whether the command line has a source and a prefix, and not a saved plan.
func hasSource(cmd *cobra.Command, args []string) bool {
	return len(args) == 2 || cmd.Flags().Changed("from-prefix")
}

// parseSource reads FILE PREFIX/, or --from-prefix OTHER/ PREFIX/.
func parseSource(cmd *cobra.Command, args []string, f *plans.Flags) (s source, err error) {
	if !cmd.Flags().Changed("from-prefix") {
		return source{name: args[0], prefix: args[1]}, trees.ParsePrefix(args[1])
	}
	if len(args) != 1 {
		return s, errors.New("--from-prefix takes the place of FILE\nGive only the prefix to change. To merge a file on top, use --override")
	}
	if len(f.FromPrefix) > 1 {
		return s, errors.New("--from-prefix can be given only once\nTo merge another prefix on top, export it to a file and use --override")
	}
	s = source{name: f.FromPrefix[0], prefix: args[0]}
	if s.stored, err = parseTreeName(s.name); err != nil {
		return s, fmt.Errorf("--from-prefix: %w", err)
	}
	useless := slices.DeleteFunc(slices.Clone(treefile.ParsingFlags), func(name string) bool { return name == "expand" && f.ExpandsAnOverride() })
	if err := cmp.Or(trees.ParsePrefix(s.prefix), cli.RefuseFlags(cmd, "--from-prefix", useless...)); err != nil {
		return s, err
	}
	from := s.stored.prefix
	isOwnPast := from == s.prefix && s.stored.revision != 0
	if !isOwnPast && (strings.HasPrefix(from, s.prefix) || strings.HasPrefix(s.prefix, from)) {
		return s, fmt.Errorf("%s and %s overlap, so the source would change too\nName another prefix. Nothing was changed", from, s.prefix)
	}
	return s, nil
}

// review returns the plan for the source.
func (s source) review(ctx context.Context, a *cli.App, c *cli.Caller, f *plans.Flags) (_ *plans.Plan, err error) {
	want, err := s.load(ctx, a, c, &f.Flags)
	if err == nil {
		want, err = want.Merge(ctx, a, s.prefix, &f.Flags)
	}
	warnings := treecheck.WarnOfEncrypted(want, a, s.args(), &f.Flags)
	want.Notes = append(want.Notes, warnings...)
	defer func() {
		if err != nil { // there is no plan that could show them
			cli.NoteCauses(a, warnings)
		}
	}()
	if err == nil && f.Target != "" && len(warnings) > 0 {
		err = errors.New("a target stores no file that SOPS has encrypted\nDecrypt it with sops exec-file. Nothing was changed")
	}
	if err != nil {
		return nil, err
	}
	ctx, hide := trees.ShowKeysRead(ctx, a, "comparing with "+s.prefix)
	defer hide()
	return plans.Review(ctx, c, want, s.name, s.prefix, f)
}

// args returns the arguments of the command line.
func (s source) args() []string {
	if s.stored.prefix != "" {
		return []string{s.prefix}
	}
	return []string{s.name, s.prefix}
}

func (s source) load(ctx context.Context, a *cli.App, c *cli.Caller, f *treefile.Flags) (treefile.Tree, error) {
	if s.stored.prefix == "" {
		want, err := treefile.Load(ctx, a, s.name, s.prefix, f)
		if errors.Is(err, fs.ErrNotExist) && namesStoredTree(s.name) {
			err = fmt.Errorf("%s: no such file or directory\nCheck the path. For keys in the store, write --from-prefix %s", s.name, shell.Word(s.name))
		}
		return want, err
	}
	ctx, hide := trees.ShowKeysRead(ctx, a, "reading "+s.name)
	defer hide()
	from, err := trees.ReadAt(ctx, c.Client, s.stored.prefix, s.stored.revision)
	if err != nil {
		return treefile.Tree{}, err
	}
	if len(from.Values) == 0 {
		return treefile.Tree{}, noKeysAt(from.Prefix, s.stored.revision)
	}
	from.Revision = cmp.Or(s.stored.revision, from.Revision)
	want := treefile.FromStore(from, s.prefix, f)
	if s.stored.revision == 0 {
		want.Notes = append(want.Notes, warnOfUnproven(ctx, c, from.Prefix)...)
	}
	return want, nil
}

// warnOfUnproven returns a warning if the consumers of a source don't all work with its keys. It says nothing if
// it can't find out.
func warnOfUnproven(ctx context.Context, c *cli.Caller, prefix string) []string {
	s, err := trees.ReadRollout(ctx, c, prefix, 1)
	if err != nil || s.State != wire.RolloutRefused && s.State != wire.RolloutStuck && s.State != wire.RolloutRolling && !trees.IsUnderWay(s.Rollout) {
		return nil
	}
	// A saved plan takes this note to other people, so it must not have the flags of this user's credential.
	status := shell.Command("fencekv rollout status %s", prefix)
	if len(trees.FailedCanaries(s.Canaries)) > 0 { // it need not be the last change
		return []string{fmt.Sprintf("warning: a write has failed at a canary of %s. See %s", term.Printable(prefix), status)}
	}
	return []string{fmt.Sprintf("warning: the last change of %s is not rolled out. See %s", term.Printable(prefix), status)}
}
