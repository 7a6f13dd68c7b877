package access

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// secretPlan says which secrets access apply makes.
type secretPlan struct {
	dir        string
	principals []string // that get one
	without    []string // that can't prove who they are, and still get none
}

// planSecrets plans a secret for each new principal that has no other way to prove who it is. issuers are those
// after the change. An older principal gets none, because the store can't tell a service without a secret from a
// role that has lost its last mapping.
func planSecrets(now *accessNow, want []wire.Principal, issuers []wire.Issuer, dir string) secretPlan {
	plan := secretPlan{dir: dir}
	if dir == "" {
		return plan
	}
	for _, p := range want {
		if p.Disabled || p.Name == fsm.Anonymous || len(p.Subjects) > 0 || len(now.secretsOf(p.Name)) > 0 || isMapped(issuers, p.Name) {
			continue
		}
		switch old, unknown := now.principal(p.Name); {
		case unknown != nil:
			plan.principals = append(plan.principals, p.Name)
		case !isRevoked(&old): // one that is enabled again gets other advice
			plan.without = append(plan.without, p.Name)
		}
	}
	return plan
}

func isMapped(issuers []wire.Issuer, principal string) bool {
	return slices.ContainsFunc(issuers, func(i wire.Issuer) bool {
		return slices.ContainsFunc(i.Groups, func(m wire.GroupMapping) bool { return m.Principal == principal }) ||
			slices.ContainsFunc(i.Mappings, func(m wire.Mapping) bool { return m.Principal == principal })
	})
}

func (s secretPlan) path(principal string) string { return filepath.Join(s.dir, principal+".secret") }

// changes returns the secrets as lines of a plan.
func (s secretPlan) changes() []tree.Change {
	files := tree.Tree{}
	for _, name := range s.principals {
		files[name+": secret"] = tree.Value{Data: []byte(s.path(name))}
	}
	return tree.Compare(tree.Tree{}, files, true)
}

// checkFiles runs before the principals are created, because a second try would find that they are not new.
func (s secretPlan) checkFiles() error {
	for _, name := range s.principals {
		_, err := os.Lstat(s.path(name))
		if err == nil {
			return fmt.Errorf("%s exists, and may belong to another cluster\nMove it away, or choose another --secrets-dir. Nothing was changed.", term.Printable(s.path(name)))
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("--secrets-dir: %w", err)
		}
	}
	return nil
}

// makeSecrets follows the change that creates the principals. The store has accepted their names, so they have no slash.
func (a *accessApp) makeSecrets(ctx context.Context, s secretPlan) error {
	for i, name := range s.principals {
		if err := a.makeSecretAt(ctx, s.path(name), name); err != nil {
			return fmt.Errorf("the grants are applied, but the secret of %s is not saved: %w\nRun fencekv access secret NAME FILE for each of: %s",
				name, err, strings.Join(s.principals[i:], ", "))
		}
	}
	return nil
}

func (a *accessApp) secretCommand(principal string) string {
	return a.Flags.Advise("fencekv access secret %s FILE", principal)
}

func (a *accessApp) makeSecretAt(ctx context.Context, path, principal string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	secret := wire.NewSecret()
	c := wire.Credential{ID: secret.ID, Principal: principal, Expires: defaultLifetime.end()}
	err := a.writeSecret(path, secret, func() error {
		return a.changeAccess(ctx, func(*accessNow) (*wire.AccessChange, error) { return addSecret(c, secret), nil })
	})
	if err != nil {
		return err
	}
	cli.Notef(a.App, "%s", wroteSecret(path, c.ID, ", valid until "+term.ShownTime(c.Expires)))
	return nil
}
