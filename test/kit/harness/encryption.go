//go:build unix

package harness

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/fencekv/fencekv/internal/sys/keyfile"
)

// NewKey returns the line of a key file with a new key, and its public key.
func NewKey(t testing.TB) (line, public string) {
	t.Helper()
	key, err := keyfile.NewIdentity()
	must(t, err)
	return key.String() + "\n", key.Recipient().String()
}

// SaveKeys returns a new key file with these lines.
func SaveKeys(t testing.TB, lines string) (file string) {
	t.Helper()
	file = filepath.Join(t.TempDir(), "keys")
	must(t, os.WriteFile(file, []byte(lines), 0o600))
	return file
}

// RunEncrypted is Run, but all nodes and commands that the tests start get a key file.
func RunEncrypted(m *testing.M) int {
	return run(m, func(dir string) error {
		key, err := keyfile.NewIdentity()
		if err != nil {
			return err
		}
		file := filepath.Join(dir, "keys")
		if err := os.WriteFile(file, []byte(key.String()), 0o600); err != nil {
			return err
		}
		fmt.Println("all data directories are encrypted to", key.Recipient())
		return os.Setenv("FENCEKV_ENCRYPTION_KEY_FILE", file)
	})
}
