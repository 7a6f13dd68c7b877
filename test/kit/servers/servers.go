// Package servers starts other stores on this machine: PostgreSQL, MySQL, MariaDB, Redis and etcd. Tests and
// programs that compare fencekv with them, or use them together, start them here.
package servers

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/kit/counterparts"
)

// MissingError means that a store is not installed.
type MissingError struct {
	Store   string
	Install string // the command that installs it
}

func (e *MissingError) Error() string {
	return fmt.Sprintf("%s is not installed: %s", e.Store, e.Install)
}

// Server is one process of a store, with data of its own.
type Server struct {
	local.Process
	Address string // host:port for clients
	Version string
	Data    string         // directory with all of its data
	owner   string         // the user that runs it; empty for the user of this process
	stop    syscall.Signal // ends it without waiting for its clients
}

// PostgreSQL starts a PostgreSQL server in dir. Its user postgres needs no password.
func PostgreSQL(dir string) (*Server, error) {
	return startPostgres(dir, "initdb", "-A", "trust")
}

// Standby starts a streaming standby of the PostgreSQL server at an address.
func Standby(dir, primary string) (*Server, error) {
	return startPostgres(dir, "pg_basebackup", "-d", "postgres://"+primary, "--write-recovery-conf", "--checkpoint=fast")
}

// startPostgres starts a server on the data that a program of PostgreSQL creates.
func startPostgres(dir, program string, args ...string) (*Server, error) {
	programs := local.PostgresPrograms()
	if chosen, err := counterparts.Choice("postgresql"); err != nil {
		return nil, err
	} else if chosen != nil {
		programs = chosen.Bin
	}
	if programs == "" {
		return nil, &MissingError{"PostgreSQL", "apt-get install postgresql"}
	}
	binary := filepath.Join(programs, "postgres")
	s, port, err := newServer(dir, binary, "postgres")
	if err != nil {
		return nil, err
	}
	s.stop = syscall.SIGINT
	if err := s.once(append([]string{filepath.Join(programs, program), "-D", s.Data, "-U", "postgres", "--no-sync"}, args...)...); err != nil {
		return nil, err
	}
	return s, s.run(binary, "-D", s.Data, "-h", "127.0.0.1", "-p", port, "-k", "", "-N", "300")
}

// PgBouncer starts a pooler in transaction mode in dir, for all databases of the PostgreSQL server at an
// address. It lets users in without a password. Settings are further lines of its configuration.
func PgBouncer(dir, address string, users []string, settings ...string) (*Server, error) {
	binary, err := exec.LookPath("pgbouncer")
	if err != nil {
		return nil, &MissingError{"PgBouncer", "apt-get install pgbouncer"}
	}
	s, port, err := newServer(dir, binary, "postgres")
	if err != nil {
		return nil, err
	}
	serverHost, serverPort, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	file, userFile := filepath.Join(dir, "pgbouncer.ini"), filepath.Join(dir, "users")
	var list []byte
	for _, user := range users {
		list = fmt.Appendf(list, "%q %q\n", user, "")
	}
	if err := os.WriteFile(userFile, list, 0o644); err != nil {
		return nil, err
	}
	lines := append([]string{
		"[databases]", fmt.Sprintf("* = host=%s port=%s", serverHost, serverPort),
		"[pgbouncer]", "listen_addr = 127.0.0.1", "listen_port = " + port, "unix_socket_dir =", "auth_type = trust", "auth_file = " + userFile,
		"pool_mode = transaction", "ignore_startup_parameters = extra_float_digits", // for JDBC
	}, settings...)
	if err := os.WriteFile(file, []byte(strings.Join(lines, "\n")+"\n"), 0o644); err != nil {
		return nil, err
	}
	return s, s.run(binary, file)
}

// MariaDB starts a MariaDB server in dir. Its user root needs no password, and its database test is empty.
func MariaDB(dir string) (*Server, error) { return MariaDBWith(dir) }

// MariaDBWith is [MariaDB] with further flags for the server.
func MariaDBWith(dir string, flags ...string) (*Server, error) {
	binary, err := exec.LookPath("mariadbd")
	if err != nil {
		return nil, &MissingError{"MariaDB", "apt-get install mariadb-server"}
	}
	s, port, err := newServer(dir, binary, "mysql")
	if err != nil {
		return nil, err
	}
	if err := s.once("mariadb-install-db", "--no-defaults", "--datadir="+s.Data, "--auth-root-authentication-method=normal",
		"--tmpdir="+dir, "--skip-name-resolve", "--skip-test-db"); err != nil { // its test database would come with anonymous accounts
		return nil, err
	}
	if err := s.once("mkdir", "test"); err != nil {
		return nil, err
	}
	args := []string{
		"--no-defaults", "--datadir=" + s.Data, "--bind-address=127.0.0.1", "--port=" + port, "--max-connections=300",
		"--socket=" + filepath.Join(s.Data, "s"), "--tmpdir=" + dir,
	}
	return s, s.run(binary, append(args, flags...)...)
}

// Redis starts a Redis server in dir. It has each change on disk before it answers.
func Redis(dir string) (*Server, error) {
	binary, err := exec.LookPath("redis-server")
	if err != nil {
		return nil, &MissingError{"Redis", "apt-get install redis-server"}
	}
	s, port, err := newServer(dir, binary, "")
	if err != nil {
		return nil, err
	}
	return s, s.run(binary, "--port", port, "--bind", "127.0.0.1", "--dir", s.Data, "--appendonly", "yes", "--appendfsync", "always")
}

// Etcd starts one etcd member in dir. Binary is a path, or a name to look up in PATH.
func Etcd(dir, binary string) (*Server, error) {
	binary, err := exec.LookPath(binary)
	if err != nil {
		return nil, &MissingError{"etcd", "make bin/etcd"}
	}
	s, _, err := newServer(dir, binary, "")
	if err != nil {
		return nil, err
	}
	members, clients, err := EtcdMembers(dir, binary, 1)
	if err != nil {
		return nil, err
	}
	s.Address, s.Data = strings.TrimPrefix(clients[0], "http://"), filepath.Join(dir, members[0].Name)
	return s, s.run(binary, members[0].Args...)
}

// EtcdMembers lays out an etcd cluster in dir, with the default settings but for a quota of 8 GiB. It
// returns the members, which are not started, and their base URLs for clients.
func EtcdMembers(dir, binary string, count int) (members []*local.Process, clients []string, err error) {
	addresses, err := local.FreeAddresses(2 * count)
	if err != nil {
		return nil, nil, err
	}
	var cluster []string
	for i := range count {
		clients = append(clients, "http://"+addresses[2*i])
		cluster = append(cluster, fmt.Sprintf("e%d=http://%s", i+1, addresses[2*i+1]))
	}
	for i := range count {
		name, peer := fmt.Sprintf("e%d", i+1), "http://"+addresses[2*i+1]
		members = append(members, &local.Process{
			Name: name, Binary: binary, Log: filepath.Join(dir, name+".log"),
			Args: []string{
				"--name", name, "--data-dir", filepath.Join(dir, name),
				"--listen-client-urls", clients[i], "--advertise-client-urls", clients[i],
				"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
				"--initial-cluster", strings.Join(cluster, ","), "--initial-cluster-state", "new",
				"--quota-backend-bytes", "8589934592", "--log-level", "error",
			},
		})
	}
	return members, clients, nil
}

// newServer lays out a server in dir. If this process is root, the server runs as owner, because most
// databases refuse to run as root.
func newServer(dir, binary, owner string) (s *Server, port string, err error) {
	s = &Server{Data: filepath.Join(dir, "data"), stop: syscall.SIGTERM}
	s.Name, s.Log = filepath.Base(binary), filepath.Join(dir, "log")
	if err := os.MkdirAll(s.Data, 0o700); err != nil {
		return nil, "", err
	}
	if owner != "" && os.Geteuid() == 0 {
		s.owner = owner
		if err := s.once("true"); err != nil { // the user exists
			return nil, "", err
		}
		if output, err := exec.Command("chown", owner, dir, s.Data).CombinedOutput(); err != nil {
			return nil, "", fmt.Errorf("chown: %w\n%s", err, output)
		}
	}
	version, err := exec.Command(binary, "--version").Output()
	if err != nil {
		return nil, "", fmt.Errorf("%s --version: %w", binary, err)
	}
	s.Version = versionNumber.FindString(string(version))
	addresses, err := local.FreeAddresses(1)
	if err != nil {
		return nil, "", err
	}
	s.Address = addresses[0]
	_, port, err = net.SplitHostPort(s.Address)
	return s, port, err
}

var versionNumber = regexp.MustCompile(`\d+(\.\d+)+`)

// asOwner returns the command line that runs line as the owner of the server.
func (s *Server) asOwner(line ...string) []string {
	if s.owner == "" {
		return line
	}
	return append(local.AsUser(s.owner), line...)
}

// once runs a command as the owner, and waits until it ends.
func (s *Server) once(line ...string) error {
	line = s.asOwner(line...)
	command := exec.Command(line[0], line[1:]...)
	command.Dir = s.Data
	if output, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", strings.Join(line, " "), err, output)
	}
	return nil
}

// run sets the command line of the server, and starts it.
func (s *Server) run(binary string, args ...string) error {
	line := s.asOwner(append([]string{binary}, args...)...)
	s.Binary, s.Args = line[0], line[1:]
	return s.Start()
}

// Start starts the server and waits until it accepts connections. After a kill, PostgreSQL refuses to
// start until its other processes are gone, so Start tries again.
func (s *Server) Start() error {
	end := time.Now().Add(time.Minute)
	for !s.accepts() {
		if time.Now().After(end) {
			s.Kill()
			return fmt.Errorf("%s does not accept connections; its log ends with:\n%s", s.Name, s.LogEnd())
		}
		if !s.Runs() {
			if err := s.Process.Start(); err != nil {
				return err
			}
		}
		time.Sleep(20 * time.Millisecond)
	}
	return nil
}

func (s *Server) accepts() bool {
	connection, err := net.Dial("tcp", s.Address)
	if err != nil {
		return false
	}
	return connection.Close() == nil
}

// Stop ends the server in good order.
func (s *Server) Stop() {
	if s.Signal(s.stop) != nil {
		return // it has ended
	}
	select {
	case <-s.Ended():
	case <-time.After(30 * time.Second):
		s.Kill()
	}
}
