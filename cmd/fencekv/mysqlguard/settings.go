package mysqlguard

import (
	"cmp"
	"net"
	"os"
	"os/user"

	"github.com/go-sql-driver/mysql"
)

// The variables that name a server and an account, for fencekv and for its command.
const (
	envURL      = "MYSQL_URL"
	envHost     = "MYSQL_HOST"
	envPort     = "MYSQL_TCP_PORT"
	envSocket   = "MYSQL_UNIX_PORT"
	envUser     = "MYSQL_USER"
	envPassword = "MYSQL_PWD"
	envDatabase = "MYSQL_DATABASE"
)

// settings say how to reach a server.
type settings struct {
	host, port, socket string
	database           string
	user, password     string
	hasPassword        bool // even an empty one
	tls                tlsSettings

	// How the URL was written. A holder gets its own in the same form.
	form       form
	scheme     string
	socketHost string   // a socket in the place of the host
	options    []option // without those that name the account
}

// locate reads a URL, which may be empty, and completes it from the environment. No error repeats the URL,
// because it may have a password.
func locate(text string, env func(string) string) (*settings, error) {
	s, err := parseURL(cmp.Or(text, env(envURL), "mysql://"))
	if err != nil {
		return nil, err
	}
	mayUseSocket := s.socket == "" && s.port == "" && (s.host == "" || !s.alwaysUsesTCP())
	s.host, s.port = cmp.Or(s.host, env(envHost), "localhost"), cmp.Or(s.port, env(envPort))
	if s.host == "localhost" && mayUseSocket {
		if s.socket = env(envSocket); s.socket == "" && s.port == "" {
			s.socket = usualSocket()
		}
	}
	s.port, s.database = cmp.Or(s.port, "3306"), cmp.Or(s.database, env(envDatabase))
	s.user = cmp.Or(s.user, env(envUser), systemUser())
	if !s.hasPassword {
		s.password = env(envPassword)
	}
	return s, nil
}

// systemUser returns the name with which clients log in by default.
func systemUser() string {
	if me, err := user.Current(); err == nil {
		return me.Username
	}
	return ""
}

// usualSocket returns the socket of a server from a Linux distribution, if there is one.
func usualSocket() string {
	for _, path := range []string{"/run/mysqld/mysqld.sock", "/var/lib/mysql/mysql.sock"} {
		if _, err := os.Stat(path); err == nil {
			return path
		}
	}
	return ""
}

func (s *settings) address() string { return net.JoinHostPort(s.host, s.port) }

// driverConfig names no database, because a runner may have no right to use it. Each connection with TLS
// calls encrypted.
func (s *settings) driverConfig(encrypted func()) (config *mysql.Config, err error) {
	config = mysql.NewConfig()
	config.Net, config.Addr, config.User, config.Passwd, config.Logger = "tcp", s.address(), s.user, s.password, &mysql.NopLogger{}
	if s.socket != "" {
		config.Net, config.Addr = "unix", s.socket
	}
	config.TLS, err = s.tlsConfig(encrypted)
	config.AllowFallbackToPlaintext = s.tlsMode() == preferred
	return config, err
}

// Variables returns the environment with which an account reaches the database. It replaces the runner's.
func (d *Database) Variables(a Account) []string {
	s := d.settings
	variables := []string{envURL + "=" + d.URL(a), envUser + "=" + a.User, envPassword + "=" + a.Password, envDatabase + "=" + s.database}
	if s.socket != "" {
		return append(variables, envHost+"=localhost", envSocket+"="+s.socket)
	}
	host := s.host
	if host == "localhost" { // which makes the clients use a socket, and perhaps another server
		host = "127.0.0.1"
	}
	return append(variables, envHost+"="+host, envPort+"="+s.port)
}
