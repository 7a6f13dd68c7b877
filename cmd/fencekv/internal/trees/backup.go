package trees

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/snapshot/backupfile"
	"github.com/fencekv/fencekv/snapshot/format1"
)

// Backup is the flag --from-backup, with the key file that opens it.
type Backup struct {
	path    string // from which a command reads keys, or - for standard input
	keyFile cli.KeyFile
}

// Define defines both flags, and the other flags that --from-backup excludes.
func (b *Backup) Define(cmd *cobra.Command, excluded ...string) {
	cmd.Flags().Var(b, "from-backup", "read the keys from this backup `file`, without a restore")
	b.keyFile.Define(cmd, "an encrypted backup")
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if b.keyFile != "" && !b.IsGiven() {
			return errors.New("--encryption-key-file only opens a backup\nAdd --from-backup, or leave it out: a node needs no key from its clients")
		}
		return nil
	}
	for _, other := range excluded {
		cmd.MarkFlagsMutuallyExclusive("from-backup", other)
	}
}

// String implements pflag.Value.
func (b *Backup) String() string { return b.path }

// Type implements pflag.Value.
func (b *Backup) Type() string { return "file" }

// Set implements pflag.Value. An empty name is probably a variable that is not set, and must not
// stand for the cluster.
func (b *Backup) Set(path string) error {
	if path == "" {
		return errors.New("must name a file")
	}
	b.path = path
	return nil
}

// IsGiven reports whether the command reads a backup.
func (b Backup) IsGiven() bool { return b.path != "" }

// Name returns the name of the file for messages.
func (b Backup) Name() string { return cli.InputName(b.path) }

// Selection says which keys of a backup to keep in memory.
type Selection struct {
	Prefix string
	Limit  int // 0 for all
	Values bool
}

// List returns keys of the backup as a node would list them. It checks the whole file.
func (b Backup) List(ctx context.Context, a *cli.App, s Selection) (wire.List, error) {
	if s.Limit < 0 {
		return wire.List{}, fmt.Errorf("--limit %d must not be negative", s.Limit)
	}
	keys, err := b.keyFile.Read(a)
	if err != nil {
		return wire.List{}, err
	}
	r, done, err := cli.OpenInput(a, b.path, "reading the backup")
	if err != nil {
		return wire.List{}, err
	}
	defer done()
	return cli.Interruptible(ctx, func() (wire.List, error) {
		plain, err := backupfile.Open(r, keys)
		if err != nil {
			return wire.List{}, fmt.Errorf("%s: %w", b.Name(), err)
		}
		list := wire.List{Keys: []wire.ListedKey{}}
		info, err := format1.Scan(plain, func(e *fsm.Entry) {
			switch {
			case e.Now.Deleted || !strings.HasPrefix(e.Key, s.Prefix) || fsm.IsUnlisted(s.Prefix, e.Key):
			case s.Limit > 0 && len(list.Keys) == s.Limit:
				list.Next = list.Keys[s.Limit-1].Key
			default:
				list.Keys = append(list.Keys, listedKey(e, s.Values))
			}
		})
		if err != nil {
			return wire.List{}, fmt.Errorf("%s: %w", b.Name(), err)
		}
		list.StoreRevision, list.ClockMs = info.Revision, info.ClockMs
		return list, nil
	})
}

// listedKey copies what a list shows of an entry, whose memory the reader uses again.
func listedKey(e *fsm.Entry, withValue bool) wire.ListedKey {
	v := e.Now
	k := wire.ListedKey{Key: strings.Clone(e.Key), CreateRevision: e.CreateRevision, ValueMeta: wire.ValueMeta{
		Revision: v.Revision, Version: v.Version, Leased: v.Leased, ContentType: v.ContentType, Kind: v.Kind, Size: len(v.Data), Token: v.Token, Holder: v.Holder,
		RequestID: strings.Clone(v.RequestID), Author: v.Author, Reason: v.Reason, At: wire.FormatTime(v.WallMs),
		Person: wire.Person{ID: v.Person.ID(), Name: v.Person.Name()},
	}}
	if withValue {
		k.Value = wire.MakeValue(bytes.Clone(v.Data))
	}
	return k
}

// Read returns the keys under prefix that are in the backup.
func (b Backup) Read(ctx context.Context, a *cli.App, prefix string) (*Tree, error) {
	list, err := b.List(ctx, a, Selection{Prefix: prefix, Values: true})
	if err != nil {
		return nil, err
	}
	t := &Tree{Prefix: prefix, Values: make(tree.Tree, len(list.Keys)), Leased: tree.Tree{}, Kinds: tree.Kinds{}, Revision: list.StoreRevision}
	for _, k := range list.Keys {
		data, err := k.Bytes()
		if err != nil {
			return nil, err
		}
		t.Add(strings.TrimPrefix(k.Key, prefix), tree.Value{Data: data, ContentType: k.ContentType, Position: cli.VersionName(k.Version)}, k.Kind, k.Leased)
	}
	return t, nil
}
