package servers

import (
	"os"
	"path/filepath"
)

// MySQL starts the MySQL server at the path binary in dir, with its default settings but for flags. As in
// [MariaDB], its user root needs no password, and its database test is empty.
func MySQL(dir, binary string, flags ...string) (*Server, error) {
	s, port, err := newServer(dir, binary, "mysql")
	if err != nil {
		return nil, err
	}
	setup := filepath.Join(dir, "setup.sql")
	if err := os.WriteFile(setup, []byte("CREATE DATABASE test;\n"), 0o644); err != nil {
		return nil, err
	}
	if err := s.once(binary, "--no-defaults", "--initialize-insecure", "--datadir="+s.Data, "--tmpdir="+dir, "--init-file="+setup); err != nil {
		return nil, err
	}
	args := []string{
		"--no-defaults", "--datadir=" + s.Data, "--bind-address=127.0.0.1", "--port=" + port, "--max-connections=300",
		"--socket=" + filepath.Join(s.Data, "s"), "--tmpdir=" + dir, "--loose-mysqlx=OFF",
	}
	return s, s.run(binary, append(args, flags...)...)
}
