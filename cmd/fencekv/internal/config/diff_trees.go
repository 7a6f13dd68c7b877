package config

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/plans"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
)

// storedTree matches PREFIX/, PREFIX/@now and PREFIX/@REVISION.
var storedTree = regexp.MustCompile(`^(.+/)(?:@(now|[0-9]+))?$`)

// namesStoredTree reports whether the first argument of diff is a tree in the store. A file or directory
// with that name comes first.
func namesStoredTree(arg string) bool {
	if !storedTree.MatchString(arg) {
		return false
	}
	_, err := os.Lstat(arg)
	return err != nil && !errors.Is(err, fs.ErrPermission) && trees.ParsePrefix(storedTree.FindStringSubmatch(arg)[1]) == nil
}

// treeName is one side of a diff.
type treeName struct {
	prefix   string
	revision uint64 // 0 for now
}

func parseTreeName(arg string) (name treeName, err error) {
	m := storedTree.FindStringSubmatch(arg)
	if m == nil {
		return name, fmt.Errorf("%q names no tree\nGive a prefix that ends in a slash, or PREFIX/@REVISION", arg)
	}
	if name.prefix = m[1]; m[2] != "" && m[2] != "now" {
		if name.revision, err = parseRevision(m[2]); err != nil {
			return name, err
		}
	}
	return name, trees.ParsePrefix(name.prefix)
}

// compareTrees compares two trees of the store. If there is only one, it compares it with the present.
func compareTrees(ctx context.Context, c *client.Client, args []string, leased *trees.LeasedFlag) (*plans.Comparison, error) {
	from, err := parseTreeName(args[0])
	if err != nil {
		return nil, err
	}
	to := treeName{prefix: from.prefix}
	if len(args) == 2 {
		if to, err = parseTreeName(args[1]); err != nil {
			return nil, err
		}
	}
	switch {
	case from == to && from.revision == 0:
		return nil, fmt.Errorf("there is no directory %s, and diff needs two trees\nGive a second prefix, or a revision as in PREFIX/@REVISION", args[0])
	case from.prefix == to.prefix && from.revision != 0: // the store sends only what differs
		diff, err := c.Diff(ctx, from.prefix, from.revision, to.revision, append(leased.Options(), client.Values())...)
		if err != nil {
			return nil, cli.AsRefusal(err)
		}
		if len(diff.Keys) == 0 { // a wrong prefix or revision must not look like an unchanged tree
			if then, err := trees.ReadAt(ctx, c, from.prefix, from.revision); err == nil && len(leased.Extend(then).Values) == 0 {
				return nil, noKeysAt(from.prefix, from.revision)
			}
		}
		return plans.CompareKeys(ctx, c, from.prefix, diff.Keys)
	}
	var sides [2]*trees.Tree
	for i, name := range []treeName{from, to} {
		if sides[i], err = trees.ReadAt(ctx, c, name.prefix, name.revision); err != nil {
			return nil, err
		}
		leased.Extend(sides[i])
		switch empty := len(sides[i].Values) == 0; {
		case empty && args[0] == name.prefix:
			return nil, fmt.Errorf("%s is no directory, and the store has no keys under it\nCheck the path. A relative path starts in the current directory", args[0])
		case empty && from.prefix != to.prefix:
			return nil, &client.NoKeysError{Prefix: name.prefix}
		}
	}
	return plans.Compare(ctx, c, sides[0], sides[1])
}

// noKeysAt is the error for a tree that had no keys at a revision. The revision 0 means now.
func noKeysAt(prefix string, revision uint64) error {
	if revision == 0 {
		return fmt.Errorf("%w\nCheck the prefix: fencekv list shows all keys", &client.NoKeysError{Prefix: prefix})
	}
	return fmt.Errorf("%w at revision %d\nCheck the prefix, and name a revision that fencekv history lists", &client.NoKeysError{Prefix: prefix}, revision)
}

// compareBackup compares a tree in a backup with the present.
func compareBackup(ctx context.Context, a *cli.App, c *client.Client, backup trees.Backup, args []string, leased *trees.LeasedFlag) (*plans.Comparison, error) {
	if len(args) != 1 {
		return nil, errors.New("--from-backup compares one prefix in the backup with the store\nGive only the prefix")
	}
	if err := trees.ParsePrefix(args[0]); err != nil {
		return nil, err
	}
	then, err := backup.Read(ctx, a, args[0])
	if err != nil {
		return nil, err
	}
	now, err := trees.Read(ctx, c, args[0])
	if err != nil {
		return nil, err
	}
	leased.Extend(now) // a backup has such keys only for their past
	if len(then.Values)+len(now.Values) == 0 {
		return nil, &client.NoKeysError{Prefix: args[0]}
	}
	return plans.Compare(ctx, c, then, now)
}
