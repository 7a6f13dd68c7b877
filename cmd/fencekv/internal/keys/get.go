package keys

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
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
	cmd := &cobra.Command{
		Use:   "get KEY",
		Short: "Read a key",
		Long: `Read a key. The answer includes every write acknowledged before. With --stale
one node answers from its own data, which may be old but works without a
leader.

The value is printed with a line end, and quoted if it is not plain text. -o raw
prints exactly the bytes.`,
		Example: `  fencekv get app/web/rps
  fencekv get app/web/rps --meta`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.ByPosition(cli.CompleteKeys(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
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
			ctx, done := c.Begin(cmd.Context(), cli.KVPathOf(args[0]))
			entry, err := c.Get(ctx, args[0], options...)
			done()
			if err != nil {
				return cli.AsRefusal(err)
			}
			return showValue(a, entry)
		},
	}
	cmd.Flags().Uint64Var(&revision, "revision", 0, "read the value that the key had at this `revision` of the store")
	cmd.Flags().BoolVar(&meta, "meta", false, "show the revision, tokens and history of the key instead of its value")
	cmd.Flags().BoolVar(&stale, "stale", false, "read what one node has, without asking the others")
	cmd.MarkFlagsMutuallyExclusive("meta", "revision")
	return cmd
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
	steers := func(r rune) bool { return r != '\n' && r != '\t' && !unicode.IsGraphic(r) }
	if !utf8.ValidString(s) || strings.ContainsFunc(s, steers) {
		return strconv.Quote(s)
	}
	return strings.TrimSuffix(s, "\n")
}
