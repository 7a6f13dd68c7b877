package keys

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// read is the output of get -o json. The server sends the same facts in headers, with the value as
// the body.
type read struct {
	Key         string `json:"key"`
	Revision    uint64 `json:"revision"`
	Version     uint64 `json:"version"`
	ContentType string `json:"contentType,omitempty"`
	Size        int    `json:"size"`
	Token       uint64 `json:"token,omitempty"`
	MaxToken    uint64 `json:"maxToken,omitempty"`
	wire.Value
	StoreRevision uint64 `json:"storeRevision"`
	Node          string `json:"node"`
}

func GetCommand(a *cli.App) *cobra.Command {
	var revision uint64
	var meta, stale bool
	var backup trees.Backup
	cmd := &cobra.Command{
		Use:   "get KEY",
		Short: "Read a key",
		Long: `Read a key. The response includes every write acknowledged before. With --stale
one node responds from its own data, which may be old but works without a
leader.

KEY@v1 reads a version that fencekv history lists, unless a key has that name.

The value is printed with a line end, and quoted if it is not plain text. -o raw
prints exactly the bytes.`,
		Example: `  fencekv get app/web/rps
  fencekv get app/web/rps@v1
  fencekv get app/web/rps --from-backup monday.backup
  fencekv get app/web/rps --meta`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.ByPosition(cli.CompleteKeys(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if backup.IsGiven() {
				return getFromBackup(cmd.Context(), a, backup, args[0])
			}
			options := cli.ReadOptions(stale)
			if cmd.Flags().Changed("revision") {
				options = append(options, client.AsOf(revision))
			}
			if meta {
				return showEntry(a, cmd, args[0], options, entrySheet)
			}
			c, err := a.Caller()
			if err != nil {
				return err
			}
			entry, err := cli.Call(cmd.Context(), c, func(ctx context.Context) (*client.Entry, error) {
				entry, err := c.Get(ctx, args[0], options...)
				if err != nil && !cmd.Flags().Changed("revision") {
					return getVersion(ctx, c.Client, args[0], options, err)
				}
				return entry, err
			})
			if err != nil {
				return err
			}
			return showValue(a, entry)
		},
	}
	cmd.Flags().Uint64Var(&revision, "revision", 0, "read the value that the key had at this `revision` of the store")
	cmd.Flags().BoolVar(&meta, "meta", false, "show the revision, tokens and history of the key instead of its value")
	cmd.Flags().BoolVar(&stale, "stale", false, "read what one node has, without asking the others")
	cmd.MarkFlagsMutuallyExclusive("meta", "revision")
	backup.Define(cmd, "meta", "revision", "stale")
	return cmd
}

// getVersion reads arg as KEY@vN, after the read of a key with that name has failed with err. It
// returns err if arg can't mean a version.
func getVersion(ctx context.Context, c *client.Client, arg string, options []client.ReadOption, err error) (*client.Entry, error) {
	key, name := cli.CutVersion(arg)
	// A grant for one key doesn't cover the name of its version.
	if code := client.CodeOf(err); name == "" || code != wire.CodeKeyNotFound && code != wire.CodeForbidden {
		return nil, err
	}
	if _, deleted := c.History(ctx, arg, options...); deleted == nil {
		return nil, err
	}
	h, failed := c.History(ctx, key, options...)
	if client.CodeOf(failed) == wire.CodeKeyNotFound {
		return nil, err
	} else if failed != nil {
		return nil, failed
	}
	v, err := cli.FindVersion(h, name)
	switch number, _ := wire.ParseNumber(name[1:]); {
	case err != nil && len(h.History) == wire.MaxPage: // the store may keep more than it lists
		return c.Get(ctx, key, append(options, client.AtVersion(number))...)
	case err != nil:
		return nil, notFoundError{err}
	case v.Deleted:
		return nil, notFoundError{fmt.Errorf("%s of %s is a delete, so it has no value\n%s", name, term.Printable(key), cli.KeptVersions(h))}
	}
	return c.Get(ctx, key, append(options, client.AsOf(v.Revision))...)
}

// notFoundError gives an error the exit code for things that do not exist.
type notFoundError struct{ error }

func (notFoundError) Unwrap() error { return cli.ErrNotFound }

func getFromBackup(ctx context.Context, a *cli.App, backup trees.Backup, key string) error {
	found, err := backup.List(ctx, a, trees.Selection{Prefix: key, Limit: 1, Values: true})
	if err != nil {
		return err
	}
	if len(found.Keys) == 0 || found.Keys[0].Key != key {
		if _, version := cli.CutVersion(key); version != "" {
			return notFoundError{fmt.Errorf("%s has no key %s, and --from-backup does not read versions\nLeave out @%s to get the value at the time of the backup",
				backup.Name(), term.Printable(key), version)}
		}
		return notFoundError{fmt.Errorf("%s has no key %s\nTo see its keys, use fencekv list --from-backup FILE", backup.Name(), term.Printable(key))}
	}
	k := found.Keys[0]
	value, err := k.Bytes()
	if err != nil {
		return err
	}
	return showValue(a, &client.Entry{
		Key: key, Value: value, ContentType: cmp.Or(k.ContentType, "application/octet-stream"),
		Revision: k.Revision, Version: k.Version, Token: k.Token, StoreRevision: found.StoreRevision,
	})
}

func showValue(a *cli.App, e *client.Entry) error {
	switch a.Flags.Output {
	case cli.AsRaw:
		_, err := a.Stdout.Write(e.Value)
		return err
	case cli.AsTable:
		_, err := fmt.Fprintln(a.Stdout, plainText(e.Value))
		return err
	}
	return a.ShowAs(read{
		Key: e.Key, Revision: e.Revision, Version: e.Version, ContentType: e.ContentType, Size: len(e.Value),
		Token: e.Token, MaxToken: e.MaxToken, Value: wire.MakeValue(e.Value), StoreRevision: e.StoreRevision, Node: e.Node,
	}, nil)
}

// plainText returns a value for a terminal, without a line end. It quotes values with control
// characters, which could send commands to the terminal.
func plainText(data []byte) string {
	s := string(data)
	isSeen := func(r rune) bool { return r == '\n' || r == '\t' || unicode.IsGraphic(r) }
	if !utf8.ValidString(s) || term.HasUnseen(s, isSeen) {
		return strconv.Quote(s)
	}
	return strings.TrimSuffix(s, "\n")
}
