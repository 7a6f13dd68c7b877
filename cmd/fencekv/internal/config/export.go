package config

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/follow"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/help"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/safefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
)

func ExportCommand(a *cli.App) *cobra.Command {
	var format string
	var typed, showLayers bool
	var layers follow.Layers
	var revision uint64
	var mode safefile.Mode
	var backup trees.Backup
	cmd := &cobra.Command{
		Use:   "export PREFIX/ [FILE|-]  |  export --prefix PREFIX/ [FILE|-]",
		Short: "Write the keys under a prefix to a file",
		Long: `Write the keys under a prefix as YAML, JSON, TOML, .env or .properties, all as
of one revision. The name of FILE or --format says which. Without FILE they go
to standard output. Keys that expire are left out.

With --prefix several times, export merges the prefixes, and a later one wins.
YAML, JSON and TOML have the document that the clients get, in which a value
and a section replace each other. The other formats and --show-layers keep
both, as exec does. --show-layers hides passwords.
` + help.Details + `
apply reads the same bytes, types and names back. JSON lists are written as
lists, binary values as base64, and other content types beside their values. A
.env or .properties file can hold none of these, and a null becomes empty there.
A .env file is written for sh, and export warns of each value that python-dotenv
or Node.js may read differently.`,
		Example:           "  fencekv export app/web/ web.yaml\n  fencekv export --prefix app/defaults/ --prefix app/web/ --show-layers",
		ValidArgsFunction: cli.ByPosition(cli.CompleteKeys(a), cli.CompleteFiles),
		Args: func(cmd *cobra.Command, args []string) error {
			if layers != nil && len(args) < 2 {
				return nil
			}
			return cobra.RangeArgs(1, 2)(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			args, err := completeLayers(cmd, args, &layers, showLayers)
			if err != nil {
				return err
			}
			if revision == 0 && cmd.Flags().Changed("revision") {
				return errors.New("revisions begin at 1\nName one that fencekv history lists for the prefix")
			}
			if args[len(args)-1] == "-" {
				args = args[:1]
			}
			f := tree.Format(format)
			switch {
			case f != "":
			case len(args) == 1:
				f = tree.YAML
			default:
				if f, err = tree.FormatOf(args[1]); err != nil {
					return err
				}
			}
			c, err := a.Caller()
			if err != nil {
				return err
			}
			ctx, hide := trees.ShowKeysRead(cmd.Context(), a, "exporting "+args[0])
			defer hide()
			var t *trees.Tree
			switch {
			case backup.IsGiven():
				t, err = backup.Read(ctx, a, args[0])
			case len(layers) > 1 || showLayers:
				m, err := readMerged(ctx, c.Client, layers, revision)
				if err != nil {
					return err
				}
				if showLayers {
					return m.show(ctx, a, c.Client)
				}
				t = m.tree(f)
			default:
				t, err = trees.ReadAt(ctx, c.Client, args[0], revision)
			}
			if err != nil {
				return err
			}
			if len(t.Leased) > 0 && !backup.IsGiven() { // a backup has them only for their past
				if len(t.Values) == 0 {
					return fmt.Errorf("%w, other than keys that expire\nAn export leaves those out. To see them, run:\n  %s",
						&client.NoKeysError{Prefix: args[0]}, a.Flags.Suggest("list --values", args[0]))
				}
				example := t.Leased.Keys()[0]
				example = cmp.Or(term.Mark(len(layers) > 1, t.Leased[example].Position), args[0]) + example
				cli.Notef(a, "note: left out %s with a TTL or a lease, such as %s\n", term.CountOf(len(t.Leased), "key"), term.Printable(example))
			}
			if len(t.Values) == 0 {
				return noKeysAt(args[0], revision)
			}
			write := tree.Write
			if typed {
				write = func(values tree.Tree, f tree.Format) ([]byte, error) { return tree.WriteDocument(values, t.Kinds, f) }
			}
			defer a.Progress.Show("writing " + term.CountOf(len(t.Values), "key"))()
			text, err := cli.Interruptible(ctx, func() ([]byte, error) { return write(t.Values, f) })
			if err != nil {
				return err
			}
			warnOfDroppedTypes(a, t, f)
			if f == tree.Env {
				for _, warning := range tree.EnvWarnings(t.Values) {
					cli.Notef(a, "warning: %s\n", warning)
				}
			}
			if len(args) == 1 {
				_, err = a.Stdout.Write(text)
				return err
			}
			defer safefile.WatchReaders(a.ShowWarnings, args[1])()
			if err := safefile.Replace(args[1], os.FileMode(mode), bytes.NewReader(text)); err != nil {
				return err
			}
			_, err = fmt.Fprintf(a.Stderr, "%s at revision %d\n", term.CountOf(len(t.Values), "key"), cmp.Or(revision, t.Revision))
			return err
		},
	}
	cmd.Flags().StringVar(&format, "format", "", "yaml, json, toml, env or properties")
	cmd.Flags().BoolVar(&typed, "typed", true, "write values with their types and names; with =false, all are text")
	cmd.Flags().StringArrayVar((*[]string)(&layers), "prefix", nil, "merge the keys under `PREFIX/`; repeatable, and later ones win")
	cmd.Flags().BoolVar(&showLayers, "show-layers", false, "list each value with the prefix that it comes from, instead of a file")
	mode.Define(cmd)
	cmd.Flags().Uint64Var(&revision, "revision", 0, "write the keys as they were at this `revision`, from fencekv history")
	backup.Define(cmd, "revision", "prefix", "show-layers")
	return cmd
}
