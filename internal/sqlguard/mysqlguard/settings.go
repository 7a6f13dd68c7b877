package mysqlguard

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/user"
	"slices"
	"strings"

	"github.com/go-sql-driver/mysql"

	"github.com/fencekv/fencekv/internal/certs"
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

// locate completes a URL, which may be empty, from the environment. No error repeats the URL, because it
// may have a password.
func locate(text string, env func(string) string) (*url.URL, error) {
	u, err := url.Parse(cmp.Or(text, env(envURL), "mysql://"))
	if err != nil || u.Scheme != "mysql" && u.Scheme != "mariadb" || u.Opaque != "" || u.Fragment != "" || strings.Contains(u.EscapedPath()+u.RawQuery, "@") {
		return nil, errors.New("the URL of the database is not valid\nWrite mysql://USER@HOST/DATABASE, and put the password into " + envPassword)
	}
	options, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return nil, errors.New("the options in the URL of the database are not valid")
	}
	known := []string{"socket", "ssl-mode", "ssl-ca", "ssl-cert", "ssl-key"}
	for name := range options {
		if !slices.Contains(known, name) { // it may be another driver's way to ask for TLS
			return nil, fmt.Errorf("the URL of the database has the unknown option %q\nfencekv knows %s", name, strings.Join(known, ", "))
		}
	}
	host, port := cmp.Or(u.Hostname(), env(envHost), "localhost"), cmp.Or(u.Port(), env(envPort))
	if host == "localhost" && u.Port() == "" && !options.Has("socket") {
		socket := env(envSocket)
		if socket == "" && port == "" {
			socket = usualSocket()
		}
		if socket != "" {
			options.Set("socket", socket)
		}
	}
	u.Host, u.RawQuery = net.JoinHostPort(host, cmp.Or(port, "3306")), options.Encode()
	u.Path = "/" + cmp.Or(strings.TrimPrefix(u.Path, "/"), env(envDatabase))
	name := cmp.Or(u.User.Username(), env(envUser))
	if me, err := user.Current(); name == "" && err == nil {
		name = me.Username
	}
	password, given := u.User.Password()
	if !given {
		password = env(envPassword)
	}
	u.User = url.UserPassword(name, password)
	return u, nil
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

// driverConfig names no database, because a runner may have no right to use it.
func driverConfig(u *url.URL) (*mysql.Config, error) {
	config, options := mysql.NewConfig(), u.Query()
	config.Net, config.Addr, config.User, config.Logger = "tcp", u.Host, u.User.Username(), &mysql.NopLogger{}
	config.Passwd, _ = u.User.Password()
	mode := "PREFERRED"
	if options.Has("socket") {
		config.Net, config.Addr, mode = "unix", options.Get("socket"), "DISABLED"
	}
	files := certs.Files{CA: options.Get("ssl-ca"), Cert: options.Get("ssl-cert"), Key: cmp.Or(options.Get("ssl-key"), options.Get("ssl-cert"))}
	switch {
	case options.Has("ssl-ca") && files.CA == "":
		return nil, errors.New("ssl-ca is empty")
	case options.Has("ssl-key") && files.Cert == "":
		return nil, errors.New("ssl-key needs ssl-cert")
	case files.CA != "":
		mode = "VERIFY_IDENTITY"
	case files.Cert != "":
		mode = "REQUIRED"
	}
	content, err := files.Load(nil)
	if err != nil {
		return nil, fmt.Errorf("TLS for the database: %w", err)
	}
	secure := content.ClientConfig()
	secure.ServerName = u.Hostname()
	switch mode = strings.ToUpper(cmp.Or(options.Get("ssl-mode"), mode)); mode {
	case "DISABLED":
	case "PREFERRED", "REQUIRED", "VERIFY_IDENTITY":
		config.TLS, config.AllowFallbackToPlaintext = secure, mode == "PREFERRED"
		secure.InsecureSkipVerify = mode != "VERIFY_IDENTITY"
	default:
		return nil, errors.New("ssl-mode must be DISABLED, PREFERRED, REQUIRED or VERIFY_IDENTITY")
	}
	return config, nil
}

// URL returns the URL with which an account reaches the database.
func (d *Database) URL(a Account) string {
	u := *d.url
	u.User = url.UserPassword(a.User, a.Password)
	return u.String()
}

// Variables returns the environment with which an account reaches the database. It replaces the runner's.
func (d *Database) Variables(a Account) []string {
	variables := []string{envURL + "=" + d.URL(a), envUser + "=" + a.User, envPassword + "=" + a.Password, envDatabase + "=" + d.url.Path[1:]}
	if socket := d.url.Query().Get("socket"); socket != "" {
		return append(variables, envHost+"=localhost", envSocket+"="+socket)
	}
	host := d.url.Hostname()
	if host == "localhost" { // which makes the clients use a socket, and perhaps another server
		host = "127.0.0.1"
	}
	return append(variables, envHost+"="+host, envPort+"="+d.url.Port())
}
