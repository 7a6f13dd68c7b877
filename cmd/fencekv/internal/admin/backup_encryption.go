package admin

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"filippo.io/age"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/sys/keyfile"
	"github.com/fencekv/fencekv/snapshot/backupdir"
)

// backupEncryption chooses the keys for which fencekv backup encrypts.
type backupEncryption struct {
	path  string
	plain bool                   // --plain
	given []*age.X25519Recipient // --recipient
}

func (e *backupEncryption) validate() error {
	switch {
	case e.plain && len(e.given) > 0:
		return errors.New("--plain and --recipient contradict each other\nLeave out one of them.")
	case e.plain && e.looksEncrypted():
		return fmt.Errorf("%s would be plain, although its name says that it is encrypted\nChoose another name, or leave out --plain.", e.path)
	}
	return nil
}

func (e *backupEncryption) looksEncrypted() bool {
	return strings.HasSuffix(strings.ToLower(e.path), backupdir.AgeExtension)
}

// choose returns no keys for a plain file. announced are those that the node has named with the backup.
func (e *backupEncryption) choose(announced []string) ([]*age.X25519Recipient, error) {
	if e.plain || len(e.given) > 0 {
		return e.given, nil
	}
	if slices.Contains(announced, wire.RecipientsLost) {
		return nil, errors.New("the node has lost its key file together with its data, so perhaps nobody could open the backup\n" +
			"Give a public key from fencekv access new-key with --recipient, or pass --plain.")
	}
	if len(announced) == 0 && e.looksEncrypted() {
		return nil, fmt.Errorf("%s would be plain, because the cluster names no key to encrypt it for\nGive a public key with --recipient, or choose a name without %s.",
			e.path, backupdir.AgeExtension)
	}
	keys, err := keyfile.ParseRecipients(announced)
	if err != nil {
		return nil, fmt.Errorf("the node's key for backups: %w", err)
	}
	return keys, nil
}
