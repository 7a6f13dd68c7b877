package admin

import (
	"context"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/sys/keyfile"
	"github.com/fencekv/fencekv/snapshot"
	"github.com/fencekv/fencekv/snapshot/backupdir"
	"github.com/fencekv/fencekv/snapshot/backupfile"
	"github.com/fencekv/fencekv/snapshot/format1"
)

// imageInfo describes a backup.
type imageInfo struct {
	File      string `json:"file"`
	Format    int    `json:"format"`
	ClusterID string `json:"clusterId"`
	Epoch     uint64 `json:"epoch"`
	Index     uint64 `json:"index"`
	Revision  uint64 `json:"revision"`
	Token     uint64 `json:"token"`
	ClockMs   int64  `json:"clockMs"`
	wire.Counts
	Bytes    int64  `json:"bytes"`    // of the file
	Unpacked int64  `json:"unpacked"` // what a restore compares with --max-size
	Checksum string `json:"checksum"` // CRC32C of the content, hexadecimal

	Encrypted  bool     `json:"encrypted,omitempty"`
	Recipients []string `json:"recipients,omitempty"` // only if the cluster has chosen them
	At         string   `json:"at,omitempty"`         // only for the choice from a directory
	Unverified bool     `json:"unverified,omitempty"` // its format is too new, so only File and Bytes are known
}

func infoOf(i backupdir.File) imageInfo {
	c := i.Counts
	return imageInfo{
		File: i.Path, Encrypted: i.Encrypted, Format: i.Format, ClusterID: i.ClusterID, Epoch: i.Epoch, Index: i.Index,
		Revision: i.Revision, Token: i.Token, ClockMs: i.ClockMs,
		Counts: wire.Counts{
			Keys: c.Keys, Tombstones: c.Tombstones, Fences: c.Fences, Locks: c.Locks,
			Waiters: c.Waiters, Requests: c.Requests, Events: c.Events, RequestBytes: c.RequestBytes,
		},
		Bytes: i.FileBytes, Unpacked: c.Bytes + c.DeletedBytes + c.RequestBytes, Checksum: fmt.Sprintf("%08x", i.Checksum),
	}
}

// sheet describes the backup. On a terminal it also explains our terms.
func (i imageInfo) sheet(on term.Screen) term.Sheet {
	explain := func(text string) string { return term.Mark(on.IsTerminal(), " ("+text+")") }
	return term.Sheet{Rows: append([][]string{
		{"file", i.describeFile() + ", checksum " + i.Checksum},
		{"unpacked", fmt.Sprintf("%d bytes", i.Unpacked)},
		{"cluster", i.ClusterID},
		{"epoch", epochText(i.Epoch, i.Token) + explain("you need it only for --min-epoch")},
		{"revision", fmt.Sprint(i.Revision)},
		{"newest token", fmt.Sprint(i.Token)},
		{"keys", fmt.Sprintf("%d, and %d tombstones", i.Keys, i.Tombstones) + explain("records of deleted keys")},
		{"fences", fmt.Sprint(i.Fences) + explain("keys and locks whose highest fencing token is remembered")},
		{"requests", fmt.Sprint(i.Requests) + explain("remembered so that a retry is not applied twice")},
		{"decisions", fmt.Sprint(i.Events) + explain("the entries that fencekv decisions lists")},
	}, i.recipientRows()...)}
}

func (i imageInfo) recipientRows() (rows [][]string) {
	for _, key := range i.Recipients {
		rows = append(rows, []string{"recipient", key})
	}
	return rows
}

func (i imageInfo) describeFile() string {
	if i.Encrypted {
		return fmt.Sprintf("%s, %d bytes, encrypted", i.File, i.Bytes)
	}
	return fmt.Sprintf("%s, %d bytes", i.File, i.Bytes)
}

// epochText begins with the epoch to pass to --min-epoch. That is the one of the newest token, which may have
// left the store's epoch, for example at a restart of most voters.
func epochText(epoch, token uint64) string {
	if reached := token / fsm.EpochSize; reached > epoch {
		return fmt.Sprintf("%d, was %d at the last bootstrap or restore", reached, epoch)
	}
	return fmt.Sprint(epoch)
}

func BackupCommand(a *cli.App) *cobra.Command {
	var stale, plain bool
	var recipients []string
	cmd := &cobra.Command{
		Use:   "backup FILE|-",
		Short: "Save the whole store to a file",
		Long: `Save the whole store to a file, as of one revision. That includes the history
of keys, and the principals. FILE must not exist. It appears once the backup is
complete and verified. With - the backup goes to standard output. If its format
is too new for this build, it is saved without being verified.

The backup contains every write that was acknowledged before it began. With
--stale it contains what one node has, which works without a leader.

If the node encrypts its disk or its scheduled backups, the file is encrypted
for the same keys, which the command prints. --recipient names other keys
instead. The result is a standard age file, and the private key of any recipient
opens it. Without any key the file is plain, and its name must not end in .age.`,
		Example: `  fencekv backup monday.backup
  fencekv backup monday.backup.age --recipient "$(cat offline.pub)"`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			keys, err := keyfile.ParseRecipients(recipients)
			if err != nil {
				return fmt.Errorf("--recipient: %w", err)
			}
			encryption := backupEncryption{path: args[0], plain: plain, given: keys}
			if err := encryption.validate(); err != nil {
				return err
			}
			return backup(cmd.Context(), &download{app: a, path: args[0], stale: stale, encryption: encryption})
		},
	}
	cmd.Flags().BoolVar(&stale, "stale", false, "save what one node has, without asking the others")
	cmd.Flags().StringArrayVar(&recipients, "recipient", nil, "encrypt for this public `key` instead of the cluster's; repeatable")
	cmd.Flags().BoolVar(&plain, "plain", false, "don't encrypt the backup, even if the cluster is encrypted")
	return cmd
}

func backup(ctx context.Context, d *download) error {
	a, path := d.app, d.path
	if path != "-" {
		if _, err := os.Lstat(path); err == nil {
			return fmt.Errorf("%s already exists\nChoose another name, or move the file away", path)
		}
	}
	c, err := a.Caller()
	if err != nil {
		return err
	}
	if err := d.run(ctx, c); err != nil {
		return err
	}
	saved := infoOf(backupdir.File{Path: path, Info: d.info, FileBytes: d.written, Encrypted: len(d.recipients) > 0})
	if len(d.encryption.given) == 0 {
		for _, r := range d.recipients {
			saved.Recipients = append(saved.Recipients, r.String())
		}
	}
	show := func() term.Sheet { return saved.sheet(a.ScreenOf(a.Stdout)) }
	if d.tooNew {
		saved.Unverified, saved.Checksum = true, ""
		show = func() term.Sheet {
			return term.Sheet{Rows: append([][]string{{"file", saved.describeFile() + ", not verified"}}, saved.recipientRows()...)}
		}
		fmt.Fprintln(a.Stderr, "The backup is saved, but its format is too new for this build to verify.\nCheck it with fencekv verify of the build that the cluster runs.")
	}
	if path == "-" {
		return show().Print(a.Stderr)
	}
	return a.ShowAs(saved, show)
}

func VerifyCommand(a *cli.App) *cobra.Command {
	choice := backupChoice{app: a, checkAll: true}
	cmd := &cobra.Command{
		Use:   "verify FILE|DIR|-",
		Short: "Check that a backup is complete and undamaged",
		Long: `Check that a backup is complete and undamaged. No node is needed.

Given a directory, it checks every backup there and lists them. It fails if none
is good. If the backups come from several clusters, name one with --cluster.`,
		Example: `  fencekv verify monday.backup
  fencekv verify /var/backups/fencekv --encryption-key-file offline.key`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			shown, err := verify(cmd.Context(), &choice, args[0])
			if err != nil {
				return err
			}
			return a.ShowAs(shown, func() term.Sheet { return shown.sheet(a.ScreenOf(a.Stdout)) })
		},
	}
	choice.define(cmd)
	return cmd
}

func verify(ctx context.Context, choice *backupChoice, path string) (imageInfo, error) {
	if isDir(path) {
		newest, err := choice.choose(ctx, path)
		shown := infoOf(newest)
		shown.At = wire.FormatTime(newest.At.UnixMilli())
		return shown, err
	}
	r, done, err := cli.OpenInput(choice.app, path, "checking the backup")
	if err != nil {
		return imageInfo{}, err
	}
	defer done()
	checked, err := choice.checkFile(path, r)
	return infoOf(checked), err
}

func InspectCommand(a *cli.App) *cobra.Command {
	var keyFile cli.KeyFile
	cmd := &cobra.Command{
		Use:   "inspect FILE|- [PREFIX]",
		Short: "List the keys in a backup",
		Long: `Check a backup, and list the keys in it that begin with PREFIX. It shows the
revision, size and tokens of each key, but not the value. No node is needed.`,
		Example: "  fencekv inspect monday.backup app/web/",
		Args:    cobra.RangeArgs(1, 2),
		RunE: func(_ *cobra.Command, args []string) error {
			state, err := readState(a, args[0], keyFile)
			if err != nil {
				return err
			}
			keys := []imageKey{}
			for e := range state.Entries(append(args, "")[1], "") {
				if !e.Now.Deleted {
					keys = append(keys, keyOf(state, e))
				}
			}
			return a.ShowAs(keys, func() term.Sheet { return keySheet(keys) })
		},
	}
	keyFile.Define(cmd, "an encrypted backup")
	return cmd
}

func readState(a *cli.App, path string, keyFile cli.KeyFile) (state *fsm.State, err error) {
	keys, err := keyFile.Read(a)
	if err != nil {
		return nil, err
	}
	r, done, err := cli.OpenInput(a, path, "reading the backup")
	if err != nil {
		return nil, err
	}
	defer done()
	plain, err := backupfile.Open(r, keys)
	if err == nil {
		state, _, err = format1.Read(plain, snapshot.NoLimit)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", cli.InputName(path), err)
	}
	return state, nil
}

// imageKey is one key of a backup.
type imageKey struct {
	Key      string `json:"key"`
	Revision uint64 `json:"revision"`
	Version  uint64 `json:"version"`
	Size     int    `json:"size"`
	Token    uint64 `json:"token,omitempty"`
	MaxToken uint64 `json:"maxToken,omitempty"`
	Holder   string `json:"holder,omitempty"`
	At       string `json:"at,omitempty"`
}

func keyOf(s *fsm.State, e *fsm.Entry) imageKey {
	enforced, _ := s.Enforced(e.Key)
	return imageKey{
		Key: e.Key, Revision: e.Now.Revision, Version: e.Now.Version, Size: len(e.Now.Data),
		Token: e.Now.Token, MaxToken: enforced, Holder: e.Now.Holder, At: wire.FormatTime(e.Now.WallMs),
	}
}

func keySheet(keys []imageKey) term.Sheet {
	s := term.Sheet{
		Head:     []string{"key", "revision", "version", "size", "token", "max token", "holder", "at"},
		Optional: []string{"at", "holder", "max token", "revision"},
	}
	for _, k := range keys {
		s.Rows = append(s.Rows, []string{
			k.Key, fmt.Sprint(k.Revision), fmt.Sprint(k.Version), fmt.Sprint(k.Size),
			term.Number(k.Token), term.Number(k.MaxToken), k.Holder, k.At,
		})
	}
	return s
}
