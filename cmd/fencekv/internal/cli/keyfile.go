package cli

import (
	"cmp"
	"errors"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/internal/sys/keyfile"
)

const envKeyFile = "FENCEKV_ENCRYPTION_KEY_FILE"

// KeyFile is the flag --encryption-key-file of a command that opens a backup or a data directory.
type KeyFile string

// Define defines the flag. What the keys open is, for example, "an encrypted backup".
func (k *KeyFile) Define(cmd *cobra.Command, opens string) {
	cmd.Flags().Var(k, "encryption-key-file", "`file` with the key to "+opens+"; or "+envKeyFile)
}

// String implements pflag.Value.
func (k *KeyFile) String() string { return string(*k) }

// Type implements pflag.Value.
func (k *KeyFile) Type() string { return "file" }

// Set implements pflag.Value. An empty name is probably a variable that is not set.
func (k *KeyFile) Set(path string) error {
	if path == "" {
		return errors.New("must name a file")
	}
	*k = KeyFile(path)
	return nil
}

// Read returns the keys in the file that the flag or its variable names, or nil if neither is set.
func (k KeyFile) Read(a *App) (*keyfile.Keys, error) {
	path := cmp.Or(string(k), a.Env(envKeyFile))
	if path == "" || path == None {
		return nil, nil
	}
	return keyfile.Read(a.ExpandHome(path))
}
