package config

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/plans"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/document"
)

func RollbackCommand(a *cli.App) *cobra.Command {
	var f cli.WriteFlags
	var treeFlags plans.Flags
	var only []string
	cmd := &cobra.Command{
		Use:   "rollback KEY [VERSION]  |  rollback PREFIX/ [REVISION]",
		Short: "Go back to an earlier value of a key, or state of a tree",
		Long: `Write an earlier value of a key again. Name its version, such as v1, which
fencekv history KEY lists. Without one, it rolls back the last write or delete.
After a rollback, an undo or an abort, the previous version is the bad one, so
you must name the version.

This is a new write with the same rules as put, so the history keeps both. It is
refused if somebody else writes the key at the same time. Every rollback accepts
--now, and then waits for consumers like put.

Every rollback warns if a value was undone in a rollout, or was overwritten
before its rollout had finished. At a terminal, you can then still stop it.

With PREFIX/, all keys under it return to a revision that fencekv history lists.
Keys that were added since are deleted. Without a revision, it rolls back the
last change with all its parts, unless that was a rollback itself. It is one
transaction if that fits. If a larger one is interrupted, run it again.

With --only, it rolls back just the changes of those revisions under PREFIX/,
and keeps all others. It is refused if a later change has written one of their
keys.

It shows the changes and asks first. A script must pass --yes. Then it takes the
lock of the prefix, or uses the token you give. It changes nothing if an old
value is no longer kept, or if the tree changes meanwhile.`,
		Example:           "  fencekv rollback app/web/rps\n  fencekv rollback app/web/ --reason 'too many errors'",
		Args:              cobra.RangeArgs(1, 2),
		ValidArgsFunction: cli.ByPosition(cli.CompleteKeys(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if m := storedTree.FindStringSubmatch(args[0]); len(args) == 1 && m != nil && m[2] != "" {
				args = m[1:] // PREFIX/@REVISION, as in diff
			}
			if strings.HasSuffix(args[0], "/") {
				return rollbackTree(a, cmd, args, only, &f, &treeFlags)
			}
			if err := cli.RefuseFlags(cmd, "a single key", "dry-run", "full", "only"); err != nil {
				return err
			}
			key, version := cli.CutVersion(args[0])
			if len(args) == 2 {
				if args[1] == "" { // probably a variable that is not set
					return errors.New("the version is empty\nName one such as v1, or leave it out")
				}
				key, version = args[0], args[1]
			}
			c, err := a.Caller()
			if err != nil {
				return err
			}
			defer a.Progress.Show("rolling back " + key)()
			if key != args[0] {
				if _, err := c.History(cmd.Context(), args[0]); err == nil {
					return fmt.Errorf("%s is a key, and could also mean a version of %s\nGive the key and the version as two arguments", term.Printable(args[0]), term.Printable(key))
				}
			}
			h, err := c.History(cmd.Context(), key)
			if err != nil {
				trees.HintPrefix(cmd.Context(), a, c.Client, key, err)
				return cli.AsRefusal(err)
			}
			wrote := rewindHistory(h, f.RequestID)
			if wrote == 0 && version == "" && history.IsAnyRollback(h.Reason, h.Version) {
				return refuseSecondRollback(a, h)
			}
			to, err := rollbackTarget(h, version)
			switch {
			case err != nil && wrote != 0:
				return fmt.Errorf("this request has already written v%d of %s\nTo see it, use fencekv history", wrote, term.Printable(key))
			case err != nil:
				return err
			case wrote == 0 && version == "" && cmd.Flag("request-base").Changed && h.Revision > f.RequestBase:
				return fmt.Errorf("%s was written after the first try, so this would undo another write\nCheck fencekv history, and name the version that you want", term.Printable(key))
			}
			e, err := c.Get(cmd.Context(), key, client.AsOf(to.Revision))
			if err != nil {
				return cli.AsRefusal(err)
			}
			var current []byte
			if to.ContentType != "" && h.ContentType == "" && !h.Deleted {
				now, err := c.Get(cmd.Context(), key, client.AsOf(h.Revision))
				if err != nil {
					return cli.AsRefusal(err)
				}
				current = now.Value
			}
			expected := h.Revision
			if cmd.Flags().Changed("if-revision") {
				expected, _ = cmd.Flags().GetUint64("if-revision")
			} else if h.Deleted {
				expected = 0
			}
			f.Reason = strings.TrimSuffix(fmt.Sprintf("%s%d: %s", history.KeyRollbackReason, to.Version, f.Reason), ": ")
			f.Summary = func(w wire.Written) term.Sheet {
				return term.Sheet{Head: []string{"key", "version", "rolled back to"}, Rows: [][]string{{key, cli.VersionName(w.Version), cli.VersionName(to.Version)}}}
			}
			back := keyRollback{key: key, value: e.Value, current: current, to: to, now: h.ValueMeta, condition: client.AtRevision(expected), numbered: cmd.Flags().Changed("sequence")}
			warning := rollbackWarning{app: a, isUrgent: f.Now}
			if wrote == 0 { // otherwise this only repeats a request that has taken effect
				warning.values = plans.FailedValuesOfVersion(h, to)
			}
			return warning.around(func() error {
				if err := warning.pause(cmd.Context()); err != nil {
					return err
				}
				return a.Write(cmd, key, "@-", &f, back.write)
			})
		},
	}
	f.Define(cmd)
	trees.AwaitConsumers(a, cmd, &f)
	treeFlags.DefineFull(cmd)
	cmd.Flags().BoolVar(&treeFlags.Dry, "dry-run", false, "only show what would change under PREFIX/")
	cmd.Flags().StringSliceVar(&only, "only", nil, "roll back just the changes of these `revisions` under PREFIX/, such as 12 or 12,15")
	return cmd
}

// refuseSecondRollback is for a key whose previous version somebody has taken back, alone or with its tree.
func refuseSecondRollback(a *cli.App, h *client.History) error {
	var advice string
	switch to, err := rollbackTarget(h, ""); {
	case err != nil: // it has replaced no value that is kept
	case len(plans.FailedValuesOfVersion(h, to)) > 0:
		advice = fmt.Sprintf("\nThe rollout of %s did not succeed.", cli.VersionName(to.Version))
	default:
		advice = "\nThis brings back what it has replaced:\n  " + a.Flags.Suggest("rollback", h.Key, cli.VersionName(to.Version))
	}
	return fmt.Errorf("the last change of %s is a rollback itself\nNothing was changed. Name a version that this lists: %s%s",
		term.Printable(h.Key), a.Flags.Suggest("history", h.Key), advice)
}

// keyRollback writes an earlier value of a key again.
type keyRollback struct {
	key       string
	value     []byte
	current   []byte // only if its guessed type could make a put drop the content type of value
	to, now   wire.ValueMeta
	condition client.Condition
	numbered  bool // with --sequence, which rules out a transaction
}

// write makes an ordinary write. Only if a quota refuses that, it asks for the room that an undo may use.
func (r keyRollback) write(ctx context.Context, c *cli.Caller, options []client.WriteOption) (written *client.Written, err error) {
	switch {
	case r.fitsPut():
		// Use the content type of the write. A read returns a default if there was none.
		written, err = c.Put(ctx, r.key, r.value, append(options, client.ContentType(r.to.ContentType), client.If(r.condition))...)
	case r.numbered:
		return nil, errors.New("this version has a type or name that --sequence can't write\nLeave the flag out. Nothing was changed")
	default:
		written, err = r.commit(ctx, c, options)
	}
	// A repeat gets a mismatch if its first try has come this far.
	if _, unknown := errors.AsType[*client.UnknownError](err); unknown || r.numbered || !plans.LacksSpace(err) && client.CodeOf(err) != wire.CodeRequestMismatch {
		return written, err
	}
	return r.commit(ctx, c, append(options, client.AsRollback()))
}

func (r keyRollback) commit(ctx context.Context, c *cli.Caller, options []client.WriteOption) (*client.Written, error) {
	kind := r.to.Kind
	if kind == "" && (r.now.Kind != "" || !r.fitsPut()) {
		kind = document.NoKind
	}
	op := client.PutOp(r.key, r.value, r.condition).WithContentType(r.to.ContentType).WithKind(kind)
	done, err := c.Txn(ctx, r.key, []client.Op{op}, append(options, client.If(client.Condition{}))...)
	if err != nil {
		return nil, err
	}
	return &client.Written{Key: r.key, Version: done.Versions[0], Created: r.now.Deleted, Warning: done.Warning, Receipt: done.Receipt}, nil
}

// fitsPut reports whether a put brings the earlier value back, although only a transaction can write a kind. It must
// give the same document at every level. If a transaction is possible, it must also leave the same kind.
func (r keyRollback) fitsPut() bool {
	earlier := document.Key{Data: r.value, ContentType: r.to.ContentType, Kind: r.to.Kind}
	guessed := document.Key{Data: r.value, ContentType: r.to.ContentType, Kind: document.NamesOf(r.now.Kind)}
	kept := guessed.Replacing(document.Key{Data: r.current, ContentType: r.now.ContentType, Kind: r.now.Kind})
	was, _ := document.ParseKind(earlier.Kind)
	isSame := func(k document.Key) bool {
		return was.Marks == 0 && k.ContentType == earlier.ContentType && document.NamesOf(k.Kind) == document.NamesOf(earlier.Kind) &&
			k.Type() == earlier.Type() && k.KeepsPlace() == earlier.KeepsPlace()
	}
	return isSame(guessed) && isSame(kept) && (r.numbered || r.now.Kind == earlier.Kind && kept.Kind == earlier.Kind)
}

// rewindHistory sets e back to what the first try of a request saw, so that a repeat sends the same
// write. It returns the version that the request wrote, or 0 if there is none.
func rewindHistory(e *wire.Entry, requestID string) uint64 {
	all := append([]wire.ValueMeta{e.ValueMeta}, e.History...)
	i := slices.IndexFunc(all, func(v wire.ValueMeta) bool { return v.RequestID == requestID })
	if requestID == "" || i < 0 {
		return 0
	}
	e.ValueMeta, e.History = wire.ValueMeta{}, nil
	if older := all[i+1:]; len(older) > 0 {
		e.ValueMeta, e.History = older[0], older[1:]
	}
	return all[i].Version
}

// rollbackTarget returns the named version of a key, or the previous one if version is empty.
func rollbackTarget(e *wire.Entry, version string) (to wire.ValueMeta, err error) {
	switch {
	case version != "":
		to, err = cli.FindVersion(e, version)
	case len(e.History) == 0:
		err = fmt.Errorf("the store has no version of %s before v%d\nWrite the value that you want with fencekv put", term.Printable(e.Key), e.Version)
	default:
		to = e.History[0]
	}
	if to.Deleted {
		err = fmt.Errorf("v%d of %s is a delete, so it has no value\n%s", to.Version, term.Printable(e.Key), cli.KeptVersions(e))
	}
	return to, err
}
