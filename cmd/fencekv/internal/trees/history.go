package trees

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// ReadChanges returns the newest changes of a tree, at most limit of them. A limit of 0 means all.
func ReadChanges(ctx context.Context, c *client.Client, prefix string, limit int, options ...client.ReadOption) (*client.Changes, error) {
	all := &client.Changes{Changes: []wire.TreeChange{}}
	err := cli.Pages(limit, func(size int) (string, int, error) {
		options := append(slices.Clip(options), client.Limit(size))
		if all.Next != 0 {
			options = append(options, client.BeforeRevision(all.Next))
		}
		page, err := c.Changes(ctx, prefix, options...)
		if err != nil {
			return "", 0, cli.AsRefusal(err)
		}
		n := len(page.Changes)
		page.Changes = append(all.Changes, page.Changes...)
		all = page
		return term.Number(page.Next), n, nil
	})
	return all, err
}

// CountKeys returns how many keys a change has written.
func CountKeys(c wire.TreeChange) int {
	n := len(c.Keys)
	for _, more := range c.MoreKeys {
		n += more
	}
	return n
}

// HistoryView says what a table of changes shows.
type HistoryView struct {
	AllKeys bool // and not only the first of a large change
	Tokens  bool
}

// Sheet returns the changes of the tree under prefix as a table.
func (v HistoryView) Sheet(prefix string, changes []wire.TreeChange) term.Sheet {
	s := term.Sheet{Head: []string{"revision", "written", "author", "reason", "keys"}}
	if v.Tokens {
		s.Head = slices.Insert(s.Head, 1, "token", "holder")
	}
	for _, c := range changes {
		row := []string{term.Number(c.Revision), c.At, c.Person.As(c.Author), c.Reason, v.keysOf(prefix, c)}
		if v.Tokens {
			row = slices.Insert(row, 1, term.Number(c.Token), c.Holder)
		}
		s.Rows = append(s.Rows, row)
	}
	return s
}

// keysOf returns a text such as "add a, b; delete c". Each action names its first keys, so that adds
// can't hide deletes.
func (v HistoryView) keysOf(prefix string, c wire.TreeChange) string {
	const named = 5
	var parts []string
	for _, action := range []string{wire.ActionAdd, wire.ActionUpdate, wire.ActionDelete} {
		var names []string
		more := c.MoreKeys[action]
		for _, k := range c.Keys {
			switch {
			case k.Action != action:
			case len(names) < named || v.AllKeys:
				names = append(names, term.Printable(strings.TrimPrefix(k.Key, prefix)))
			default:
				more++
			}
		}
		if names != nil {
			parts = append(parts, action+" "+strings.Join(names, ", ")+term.Mark(more > 0, fmt.Sprintf(" and %d more", more)))
		}
	}
	return strings.Join(parts, "; ") + term.Mark(c.Parts > 1, fmt.Sprintf(" (in %d parts)", c.Parts)) + term.Mark(c.Now, " (urgent)") +
		term.Mark(c.Partial, " (incomplete)")
}

// OutdatedError refuses a change because its tree is no longer the one that was reviewed.
type OutdatedError struct {
	Prefix  string
	Wrong   string
	Advice  string
	Changes []wire.TreeChange // since the review, the newest first
}

func (e *OutdatedError) Error() string { return e.Wrong + "\n" + e.Advice }

// Outdated returns the error for a tree that has these changes since its plan was made.
func Outdated(prefix string, changes []wire.TreeChange, advice string) *OutdatedError {
	e := &OutdatedError{prefix, prefix + " has changed since the plan was made", advice, changes}
	if len(changes) == 0 {
		e.Wrong = "a backup was restored since the plan was made, or the store no longer knows what has changed under " + prefix
	}
	return e
}

// Report prints an *OutdatedError with its changes, and returns its exit status. It returns other
// errors as they are.
func Report(a *cli.App, err error) error {
	const shown = 10
	e, outdated := errors.AsType[*OutdatedError](err)
	if !outdated {
		return err
	}
	info, _ := wire.Lookup(wire.CodeRevisionMismatch)
	if a.Flags.Output == cli.AsJSON {
		_ = json.NewEncoder(a.Stderr).Encode(map[string]any{ // there is no other place to report a failure
			"code": wire.CodeRevisionMismatch, "outcome": wire.NotApplied, "detail": e.Wrong, "resource": e.Prefix,
			"changes": append([]wire.TreeChange{}, e.Changes...),
		})
		return cli.ExitStatus(info.Exit)
	}
	a.Explain(e)
	if len(e.Changes) > 0 {
		fmt.Fprint(a.Stderr, "\n", HistoryView{}.Sheet(e.Prefix, e.Changes[:min(shown, len(e.Changes))]).Render(a.ScreenOf(a.Stderr)))
	}
	if more := len(e.Changes) - shown; more > 0 {
		cli.Notef(a, "... and %d more, which fencekv history lists\n", more)
	}
	return cli.ExitStatus(info.Exit)
}

// HintPrefix says so if a key was not found because its name lacks the slash of a prefix.
func HintPrefix(ctx context.Context, a *cli.App, c *client.Client, key string, err error) {
	if client.CodeOf(err) != wire.CodeKeyNotFound || a.Flags.Output == cli.AsJSON {
		return
	}
	if page, err := c.List(ctx, key+"/", client.Limit(1)); err == nil && len(page.Keys) > 0 {
		cli.Notef(a, "For the keys under %s, keep the slash at its end.\n", term.Printable(key+"/"))
	}
}
