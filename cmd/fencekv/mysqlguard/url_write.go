package mysqlguard

import (
	"cmp"
	"net/url"
	"slices"
	"strings"
)

// URL returns the URL with which an account reaches the database. It has the form and the options of the URL
// that named the server, so a program that could read that one can read this one.
func (d *Database) URL(a Account) string {
	s := d.settings
	switch {
	case s.form == formGo:
		return s.goURL(a)
	case s.form == formJDBC:
		options := append(s.writtenOptions("localSocket"), "user="+a.User, "password="+a.Password)
		return "jdbc:" + s.scheme + "://" + s.address() + s.pathAndQuery(options)
	case s.isPlain():
		return s.plainURL(a)
	case s.isForPyMySQL() && slices.ContainsFunc(s.options, option.isForeignToPyMySQL):
		return d.SQLAlchemyURL(a)
	case s.isForSQLAlchemy():
		return s.prefix(s.scheme, a) + s.address() + s.pathAndQuery(s.writtenOptions("unix_socket"))
	case s.socket != "": // each driver has its own option for that, but most take localhost for a socket
		return s.prefix(s.scheme, a) + cmp.Or(s.socketHost, "localhost") + s.pathAndQuery(s.writtenOptions(""))
	}
	return s.prefix(s.scheme, a) + s.address() + s.pathAndQuery(s.writtenOptions(""))
}

// SQLAlchemyURL is like URL, but always for SQLAlchemy with PyMySQL, which refuses unknown options.
func (d *Database) SQLAlchemyURL(a Account) string {
	s, scheme, options := d.settings, "mysql+pymysql", url.Values{}
	if s.isForPyMySQL() {
		scheme = s.scheme
	}
	for _, o := range s.options {
		if o.name == "charset" {
			first, _, _ := strings.Cut(o.value, ",") // Go's driver takes a list
			options.Set(o.name, strings.ToLower(first))
		} else if s.isForPyMySQL() && !o.isSocket() && !o.isAboutTLS() {
			options.Add(o.name, o.value)
		}
	}
	set := func(name, value string) {
		if value != "" {
			options.Set(name, value)
		}
	}
	set("unix_socket", s.socket)
	// PyMySQL requires TLS if it gets any of these options, and verifies the server if it gets a CA.
	if mode := s.tlsMode(); mode >= required || d.usedTLS.Load() {
		files := s.tlsFiles()
		set("ssl_cert", files.Cert)
		set("ssl_key", files.Key)
		set("ssl_check_hostname", map[bool]string{true: "true", false: "false"}[mode == verifyIdentity])
		if mode >= verifyCA && s.trustsSystem() {
			set("ssl_ca", d.env("SSL_CERT_FILE"))
			set("ssl_capath", cmp.Or(d.env("SSL_CERT_DIR"), "/etc/ssl/certs"))
		} else if mode >= verifyCA {
			set("ssl_ca", files.CA)
			set("ssl_capath", s.tls.caDirs)
		}
	} else if s.tls.mode == disabled { // without options, it uses TLS if the server offers it
		set("ssl_disabled", "true")
	}
	return s.prefix(scheme, a) + s.address() + s.pathAndQuery([]string{options.Encode()})
}

func (s *settings) isForPyMySQL() bool { return strings.HasSuffix(s.scheme, "+pymysql") }

func (o option) isForeignToPyMySQL() bool {
	return o.isSocket() && o.name != "unix_socket" || o.isAboutTLS() && (!strings.HasPrefix(o.name, "ssl_") || o.name == "ssl_mode")
}

// isPlain reports whether the URL has only fencekv's own scheme and options.
func (s *settings) isPlain() bool {
	return (s.scheme == "mysql" || s.scheme == "mariadb") && s.socketHost == "" && !slices.ContainsFunc(s.options, func(o option) bool {
		return !slices.Contains([]string{"socket", "ssl-mode", "ssl-ca", "ssl-cert", "ssl-key"}, o.name)
	})
}

// plainURL always has a port, and names a socket in an option. Released programs rely on both.
func (s *settings) plainURL(a Account) string {
	options := url.Values{}
	for _, o := range s.options {
		options.Add(o.name, o.value)
	}
	if s.socket != "" {
		options.Set("socket", s.socket)
	}
	u := url.URL{Scheme: s.scheme, User: url.UserPassword(a.User, a.Password), Host: s.address(), Path: "/" + s.database, RawQuery: options.Encode()}
	return u.String()
}

func (s *settings) goURL(a Account) string {
	text := a.User + ":" + a.Password + "@tcp(" + s.address() + ")"
	if s.socket != "" {
		text = a.User + ":" + a.Password + "@unix(" + s.socket + ")"
	}
	if s.scheme != "" {
		text = s.scheme + "://" + text
	}
	return text + s.pathAndQuery(s.writtenOptions(""))
}

func (s *settings) prefix(scheme string, a Account) string {
	return scheme + "://" + url.UserPassword(a.User, a.Password).String() + "@"
}

// writtenOptions returns the options as they were given. If the socket came from elsewhere, it is added
// under the name socketOption, unless that is empty.
func (s *settings) writtenOptions(socketOption string) (options []string) {
	for _, o := range s.options {
		options = append(options, o.written)
	}
	if s.socket != "" && socketOption != "" && !slices.ContainsFunc(s.options, option.isSocket) {
		options = append(options, socketOption+"="+(&url.URL{Path: s.socket}).EscapedPath())
	}
	return options
}

func (s *settings) pathAndQuery(options []string) string {
	text := "/" + url.PathEscape(s.database)
	if query := strings.Join(options, "&"); query != "" {
		text += "?" + query
	}
	return text
}
