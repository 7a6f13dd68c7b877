package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/sys/durable"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// AdminSecretFile is in the data directory of the node that founded the store.
const AdminSecretFile = "admin.secret"

// ErrPlainAdminSecret means that an encrypted node would have to write AdminSecretFile.
var ErrPlainAdminSecret = errors.New("an encrypted node needs --admin-secret-file to bootstrap a cluster, " +
	"or the first secret would lie in its data directory as plain text\nMake one with: fencekv access new-secret FILE")

// firstAdmin gives a new cluster its first principal, admin, who may do everything. Only the first
// leader uses it, but nobody knows which node that will be.
type firstAdmin struct {
	dir   string                      // data directory; gets AdminSecretFile
	given func() (wire.Secret, error) // returns a secret that was made beforehand; nil to make one
	open  bool                        // leave access control off, because only this machine can reach the cluster

	encrypted bool // dir is, and must not get the file
}

// access returns the first principals of the store. A new secret is on disk before the store knows it.
// Otherwise a crash could leave a cluster that nobody can administer.
func (a firstAdmin) access() (fsm.ChangeAccess, error) {
	if a.open {
		return fsm.ChangeAccess{}, nil
	}
	if a.given == nil && a.encrypted {
		return fsm.ChangeAccess{}, ErrPlainAdminSecret
	}
	var secret wire.Secret
	var err error
	if a.given != nil {
		secret, err = a.given()
	} else {
		secret = wire.NewSecret()
		err = durable.WriteFile(a.file(), 0o600, func(file *os.File) error {
			_, err := fmt.Fprintln(file, secret.Text)
			return err
		})
	}
	return fsm.ChangeAccess{
		Control:     fsm.SwitchOn,
		Principals:  []fsm.Principal{{Name: "admin", Grants: []fsm.Grant{{Rights: fsm.AllRights}}}},
		Credentials: []fsm.Credential{{ID: secret.ID, Principal: "admin", Sum: secret.Sum}},
	}, err
}

func (a firstAdmin) file() string { return filepath.Join(a.dir, AdminSecretFile) }

// checkFile waits until this node knows the newest state of the store. Then it deletes the file if its
// secret is not valid, because another node has founded the store or the secret was revoked since.
// Otherwise it tells the operator where the secret is.
func (a firstAdmin) checkFile(node *cluster.Node, log hclog.Logger) {
	every := time.NewTicker(100 * time.Millisecond)
	defer every.Stop()
	state, err := node.Read(context.Background())
	for ; err != nil; state, err = node.Read(context.Background()) {
		select {
		case <-node.Done():
			return
		case <-every.C:
		}
	}
	text, err := textfile.Read(a.file(), textfile.MaxSettings)
	if errors.Is(err, os.ErrNotExist) {
		return
	}
	if err != nil { // root may have made it with fencekv access
		log.Warn("can't read the file with the secret of the principal admin: keep it in a safe place, and delete the file",
			"file", a.file(), "error", err)
		return
	}
	secret, err := wire.ParseSecret(strings.TrimSpace(string(text)))
	if err == nil && state.Credential(secret.ID) != nil {
		log.Info("the secret of the principal admin is in a file: keep it in a safe place, and delete the file", "file", a.file())
		return
	}
	if err := errors.Join(err, os.Remove(a.file())); err != nil {
		log.Warn("the file with the secret of the principal admin is of no use", "file", a.file(), "error", err)
	}
}
