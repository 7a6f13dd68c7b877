package serve

import (
	"fmt"

	"github.com/fencekv/fencekv/httpapi/server"
	"github.com/fencekv/fencekv/internal/sys/datadir"
	"github.com/fencekv/fencekv/internal/sys/keyfile"
)

// readKeys reads the key file. It is read only once, so it may be a pipe, or be gone later.
func (c *serveConfig) readKeys() (err error) {
	if c.keyFile == "" {
		return nil
	}
	if c.node.Keys, err = keyfile.Read(c.keyFile); err != nil {
		return fmt.Errorf("--encryption-key-file: %w", err)
	}
	return nil
}

// validateEncryption refuses an encrypted node that might have to write the first secret of a new cluster into
// its data directory. Without this, only the first leader would notice.
func (c *serveConfig) validateEncryption() error {
	stored := datadir.Summarize(c.node.Dir)
	switch {
	case c.keyFile == "", c.secret != "":
	case stored.ClusterID != "", stored.Format != 0 && stored.Format != datadir.EncryptedFormat: // the start says what is wrong
	case c.node.Join != "", len(c.node.Expect) > 1 && c.hasJoinSecret():
	case server.Options{HTTP: c.http, Node: c.node, BehindProxy: c.isBehindProxy(), Insecure: c.insecure}.BeginsOpen():
	default:
		return fmt.Errorf("%w\n%s", server.ErrPlainAdminSecret, c.joinAdvice())
	}
	return nil
}
