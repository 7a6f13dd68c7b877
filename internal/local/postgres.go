package local

import (
	"os/exec"
	"path/filepath"
)

// PostgresPrograms returns the directory with the programs of a PostgreSQL server, or an empty string
// if none is installed.
func PostgresPrograms() string {
	for _, pattern := range []string{"/usr/lib/postgresql/*/bin/initdb", "/usr/pgsql-*/bin/initdb"} { // not in the PATH
		if found, _ := filepath.Glob(pattern); len(found) > 0 {
			return filepath.Dir(found[len(found)-1])
		}
	}
	if found, err := exec.LookPath("initdb"); err == nil {
		return filepath.Dir(found)
	}
	return ""
}

// AsUser returns the start of a command line with which root runs a program as another user, on Linux.
func AsUser(name string) []string {
	// A process loses its death signal when it changes its user, so setpriv sets it again.
	return []string{"setpriv", "--reuid", name, "--regid", name, "--init-groups", "--pdeathsig", "KILL"}
}
