package cluster

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"filippo.io/age"

	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/roster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/trouble"
	"github.com/fencekv/fencekv/snapshot"
	"github.com/fencekv/fencekv/snapshot/backupfile"
)

// BackupProtection says how a node protects its backups, both scheduled and downloaded ones.
type BackupProtection struct {
	Recipients []*age.X25519Recipient // none for plain files
	Marked     bool                   // the node encrypts its disk, see snapshot.WriteMarkedBackup
	KeyIsLost  bool                   // the only recipient's key may be nowhere but in the node's memory
}

// BackupProtection returns how this node protects its backups.
func (n *Node) BackupProtection() BackupProtection {
	p := n.cfg.backupProtection()
	// A missing key file alone proves nothing, because it may have been a pipe.
	if p.Marked && len(p.Recipients) == 1 && n.Troubles().Holds(trouble.FilesLost) {
		_, err := os.Stat(n.cfg.Keys.Path())
		p.KeyIsLost = err != nil
	}
	return p
}

func (c *Config) backupProtection() BackupProtection {
	if c.Keys == nil {
		return BackupProtection{Recipients: c.Backups.Recipients}
	}
	return BackupProtection{Recipients: append(slices.Clip(c.Backups.Recipients), c.Keys.Recipient()), Marked: true}
}

// PublicKeys returns the recipients, separated by commas.
func (p BackupProtection) PublicKeys() string {
	var keys []string
	for _, r := range p.Recipients {
		keys = append(keys, r.String())
	}
	return strings.Join(keys, ", ")
}

// Write writes s to w as a file for Restore. The store continues meanwhile, because a State does not change.
// The unlisted keys also open the file, if it is encrypted.
func (p BackupProtection) Write(w io.Writer, s *fsm.State, unlisted ...age.Recipient) (snapshot.Info, error) {
	plain, err := backupfile.Encrypt(w, s.ClusterID(), s.Revision(), p.Recipients, unlisted...)
	if err != nil {
		return snapshot.Info{}, err
	}
	write := snapshot.WriteBackup
	if p.Marked {
		write = snapshot.WriteMarkedBackup
	}
	info, err := write(plain, s)
	if err != nil {
		return snapshot.Info{}, err
	}
	return info, plain.Close()
}

// checkProtection refuses an image whose store was better protected than this one, unless the order allows
// that. It names all that is missing, so that one more try is enough.
func (r *restorer) checkProtection(ctx context.Context, image snapshot.Info, o RestoreOrder) error {
	mayOpen := image.AccessControl && !o.Access && !o.AllowOpen // with Access, the restore switches it on, or is forbidden
	var plain []string
	if image.EncryptedSource && !o.AllowPlainDisk {
		plain = r.plainMembers(ctx, image.ClusterID == r.members.ClusterID())
	}
	opens := func(s *fsm.State) bool { return mayOpen && !s.AccessControl() }
	if len(plain) == 0 && !opens(r.store.State()) {
		return nil
	}
	state, err := r.reader.read(ctx)                   // this node may be behind
	if err != nil || isRestored(state, o.Request.ID) { // a resend must get its result
		return err
	}
	var problems, remedies, consents []string
	if opens(state) {
		problems = append(problems, "had access control, and this one has none")
		remedies = append(remedies, "`fencekv access enable --data DIR` on a node's machine before you restore with --access")
		consents = append(consents, "allow-open")
	}
	if len(plain) > 0 {
		problems = append(problems, "encrypted its disks, and these members don't: "+strings.Join(plain, ", "))
		remedies = append(remedies, "nodes with --encryption-key-file")
		consents = append(consents, "allow-plain-disk")
	}
	if len(problems) == 0 {
		return nil
	}
	return &Error{Reason: Conflict, Err: fmt.Errorf(
		"the backup's cluster %s. Use %s. To restore without that protection, give --%s, or over HTTP the header Prefer: %s",
		strings.Join(problems, ". It "), strings.Join(remedies, ", and "), strings.Join(consents, " --"), strings.Join(consents, ", "))}
}

// plainMembers returns the names of the members that say that their disks are plain. One that doesn't respond
// must not stop a restore. A cluster with members of both kinds may restore its own backup, because it is being
// converted, and its plain members have the values already.
func (r *restorer) plainMembers(ctx context.Context, isOwnBackup bool) (names []string) {
	ctx, cancel := context.WithTimeout(ctx, roster.PresenceLimit)
	defer cancel()
	servers := r.members.Servers()
	isPlain := roster.AskAll(servers, func(s raftfix.Server) bool {
		if s.ID == r.members.Self {
			return r.keys == nil
		}
		encrypted, err := r.peers.AskNumber(ctx, s, roster.MethodEncrypted)
		return err == nil && encrypted == 0
	})
	if isOwnBackup && slices.Contains(isPlain, false) {
		return nil
	}
	for i, s := range servers {
		if isPlain[i] {
			names = append(names, NameOf(s.ID))
		}
	}
	slices.Sort(names)
	return names
}

// serveEncrypted responds to roster.MethodEncrypted.
func (r *restorer) serveEncrypted() []byte {
	if r.keys == nil {
		return roster.EncodeNumber(0)
	}
	return roster.EncodeNumber(1)
}
