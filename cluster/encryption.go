package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/fencekv/fencekv/internal/sys/datadir"
	"github.com/fencekv/fencekv/internal/sys/dirkeys"
	"github.com/fencekv/fencekv/internal/sys/keyfile"
)

// encrypt makes a new identity that of an encrypted directory.
func (id *Identity) encrypt(dir string, file *keyfile.Keys) (err error) {
	if _, err := os.Lstat(filepath.Join(dir, datadir.Original)); err == nil {
		return fmt.Errorf("%s has plain data from before a migration\nAn encrypted node needs an empty data directory", filepath.Join(dir, datadir.Original))
	}
	if id.keys, err = dirkeys.New(id.Key); err != nil {
		return err
	}
	id.Format = datadir.EncryptedFormat
	id.envelope, err = id.keys.Seal(file)
	return err
}

// decrypt completes an identity that was read from dir. It refuses a key file for a plain directory: converting
// that would leave plaintext in freed blocks, and a valid member's key in old copies.
//
// Its errors are neither storage.ErrDamaged nor os.ErrNotExist, which would make somebody discard the data.
func (id *Identity) decrypt(dir string, file *keyfile.Keys) (err error) {
	switch {
	case id.envelope == nil && file == nil:
		return nil
	case id.envelope == nil && id.ClusterID == "":
		return fmt.Errorf("data directory %s is not encrypted, and only a new one can be\n"+
			"It was made without --encryption-key-file, but has never been part of a cluster. Empty it, and try again", dir)
	case id.envelope == nil:
		return fmt.Errorf("data directory %s is not encrypted, and only a new one can be\n"+
			"Leave out --encryption-key-file, and unset FENCEKV_ENCRYPTION_KEY_FILE. "+
			"To encrypt a cluster, add a node with a key file and an empty directory, "+
			"and then remove this one, as docs/setup/encryption.md shows", dir)
	}
	if id.keys, err = id.envelope.Open(file); err != nil {
		return fmt.Errorf("can't open data directory %s: %w", dir, err)
	}
	id.Key = id.keys.Member
	return nil
}

// encryptedTo returns the public key whose private key opens the directory. It is empty for a plain one.
func (id *Identity) encryptedTo() string {
	if id.envelope == nil {
		return ""
	}
	return id.envelope.Recipient
}

// rotateKey makes the first key of the key file the one that opens the directory. The caller holds the
// directory's lock. After a power cut the old key opens it or the new one, and the file has both.
func (c *Config) rotateKey() error {
	id, was := c.Identity, c.Identity.encryptedTo()
	if was == "" || c.Keys == nil || was == c.Keys.Recipient().String() {
		return nil
	}
	// The identity was read before the lock was taken.
	stored, err := readIdentity(c.Dir)
	if err != nil {
		return err
	}
	if stored.InstanceID != id.InstanceID || stored.ClusterID != id.ClusterID {
		return errors.New("another process has changed the identity: start the node again")
	}
	if stored.envelope, err = id.keys.Seal(c.Keys); err != nil {
		return err
	}
	if err := writeIdentity(c.Dir, *stored); err != nil {
		return err
	}
	id.envelope = stored.envelope
	c.Logger.Info("the data directory has a new key", "key", id.encryptedTo(), "before", was)
	return nil
}

// checkKeyApart refuses a key file in a directory that it protects, because each copy of the directory would
// have the key.
func checkKeyApart(file *keyfile.Keys, kind, dir string, followLinks bool) error {
	if file == nil || file.Path() == "" || dir == "" || !datadir.Contains(dir, file.Path(), followLinks) {
		return nil
	}
	return fmt.Errorf("the key file %s is inside the %s directory %s, so each copy of that would have the key\n"+
		"Move it elsewhere, at best to another disk", file.Path(), kind, dir)
}
