package mysqlguard

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"

	"github.com/fencekv/fencekv/internal/text/lazy"
)

// form is a way to write a server and an account.
type form int

const (
	formURL  form = iota // SCHEME://USER:PASSWORD@HOST:PORT/DATABASE
	formJDBC             // jdbc:SCHEME://HOST:PORT/DATABASE?user=USER&password=PASSWORD
	formGo               // USER:PASSWORD@tcp(HOST:PORT)/DATABASE
)

// option is a part of a URL's query.
type option struct {
	name, value string
	written     string
}

// key returns the name without the differences in spelling between drivers.
func (o option) key() string { return simplify(o.name) }

func simplify(word string) string {
	return strings.ToLower(strings.NewReplacer("-", "", "_", "").Replace(word))
}

func (o option) isSocket() bool { return socketOption().MatchString(o.key()) }

// path returns the value without the parentheses that MySQL Shell puts around a file.
func (o option) path() string {
	if strings.HasPrefix(o.value, "(") && strings.HasSuffix(o.value, ")") {
		return o.value[1 : len(o.value)-1]
	}
	return o.value
}

var (
	knownScheme       = lazy.Regexp(`^((mysql|mariadb)(\+\w+)?|mysql2|trilogy|mysqlgis|mysql-connector)$`)
	hasScheme         = lazy.Regexp(`^[\w+:.-]+://`)
	schemelessAccount = lazy.Regexp(`^[^\s:/]+:\S*@\S+$`)
	// goAddress matches the form of go-sql-driver. Migration tools put a scheme before it.
	goAddress = lazy.Regexp(`(?s)^(mysql://)?(?:(.*)@)?(?:(tcp[46]?|unix)\(([^)]*)\))?/([^?/@]*)(?:\?(.*))?$`)
	// socketAsHost matches a URL with a socket for its host, in parentheses or with escaped slashes.
	socketAsHost = lazy.Regexp(`^([\w+-]+://(?:[^/]*@)?)(\([^)]*\)|/?[^/?@:]*%2[fF][^/?@:]*)([/?].*)?$`)

	socketOption = lazy.Regexp(`^(socket|unixsocket|socketpath|localsocket)$`)
	// redirection matches options that would lead a program to another server or account than fencekv.
	redirection = lazy.Regexp(`^(host|hostname|port|pipe|namedpipe|socketfactory|socksproxyhost|dnssrv|failover|` +
		`(read)?default(file|group)|option(files|groups)|loginpath|password\d|credentialtype|propertiestransform)$`)
)

var errInvalidURL = errors.New("the URL of the database is not valid\nWrite mysql://USER@HOST/DATABASE, and put the password into " + envPassword)

// HasPassword reports whether text looks like a URL without a scheme that has a password.
func HasPassword(text string) bool { return schemelessAccount().MatchString(text) }

// parseURL reads the URLs of the usual drivers and frameworks.
func parseURL(text string) (*settings, error) {
	s := &settings{}
	query, ok := s.readGoAddress(text)
	if !ok {
		var err error
		if query, err = s.readAddress(text); err != nil {
			return nil, err
		}
	}
	for written := range strings.SplitSeq(query, "&") {
		if written == "" {
			continue
		}
		o, err := s.decodeOption(written)
		if err == nil {
			err = s.addOption(o)
		}
		if err != nil {
			return nil, err
		}
	}
	return s, nil
}

func (s *settings) readGoAddress(text string) (query string, ok bool) {
	found := goAddress().FindStringSubmatch(text)
	if found == nil {
		return "", false
	}
	scheme, account, network, address := found[1], found[2], found[3], found[4]
	if hasScheme().MatchString(text) && (scheme == "" || network == "") || network == "" && strings.Contains(strings.ToUpper(found[5]), "%2F") {
		return "", false // a URL without a host, or a socket of MySQL Shell
	}
	s.form, s.scheme, s.database = formGo, strings.TrimSuffix(scheme, "://"), unescape(found[5])
	s.user, s.password, s.hasPassword = strings.Cut(account, ":")
	if scheme != "" {
		s.user, s.password = unescape(s.user), unescape(s.password)
	}
	if host, port, err := net.SplitHostPort(address); network == "unix" {
		s.socket = address
	} else if err == nil {
		s.host, s.port = host, port
	} else {
		s.host = strings.Trim(address, "[]")
	}
	return found[6], true
}

func (s *settings) readAddress(text string) (query string, err error) {
	if rest, ok := strings.CutPrefix(text, "jdbc:"); ok {
		s.form, text = formJDBC, rest
	} else if !hasScheme().MatchString(text) && strings.Contains(text, "@") { // as MySQL Shell allows
		text = "mysql://" + text
	}
	if found := socketAsHost().FindStringSubmatch(text); found != nil && s.form == formURL {
		text, s.socketHost = found[1]+found[3], found[2]
		s.socket = option{value: unescape(s.socketHost)}.path()
	}
	u, err := url.Parse(text)
	// An @ after the host is the end of a password with a special character. Only JDBC has it in options.
	if err != nil || !knownScheme().MatchString(u.Scheme) || u.Opaque != "" || u.Fragment != "" ||
		strings.Contains(u.EscapedPath(), "@") || s.form != formJDBC && strings.Contains(u.RawQuery, "@") {
		return "", errInvalidURL
	}
	if strings.ContainsAny(u.Host, ",()") {
		return "", errors.New("the URL of the database must name one server, as HOST:PORT\nName the primary")
	}
	s.scheme, s.host, s.port, s.database, s.user = u.Scheme, u.Hostname(), u.Port(), strings.TrimPrefix(u.Path, "/"), u.User.Username()
	s.password, s.hasPassword = u.User.Password()
	return u.RawQuery, nil
}

// unescape returns text as it is if it has a percent sign that escapes nothing.
func unescape(text string) string {
	if plain, err := url.PathUnescape(text); err == nil {
		return plain
	}
	return text
}

func (s *settings) decodeOption(written string) (o option, err error) {
	name, value, _ := strings.Cut(written, "=")
	switch {
	case s.form == formJDBC && s.scheme == "mariadb": // this driver decodes nothing
		return option{name, value, written}, nil
	case s.form == formJDBC:
		return option{name, unescape(value), written}, nil
	}
	name, nameErr := url.QueryUnescape(name)
	value, valueErr := url.QueryUnescape(value)
	if nameErr != nil || valueErr != nil || strings.Contains(written, ";") {
		return o, errors.New("the options in the URL of the database are not valid")
	}
	return option{name, value, written}, nil
}

// addOption applies an option about the server, the account or TLS. All others are only for the holder.
func (s *settings) addOption(o option) error {
	switch key := o.key(); {
	case key == "user", key == "username":
		s.user = o.value
		return nil
	case key == "password", key == "passwd", key == "pwd":
		s.password, s.hasPassword = o.value, true
		return nil
	case redirection().MatchString(key):
		return fmt.Errorf("fencekv can't follow the option %q in the URL of the database\nName the server and the account as in mysql://USER@HOST:PORT/DATABASE", o.name)
	case o.isSocket():
		s.socket = cmp.Or(s.socket, o.path())
	case o.isAboutTLS():
		if err := s.addTLSOption(o); err != nil {
			return err
		}
	}
	s.options = append(s.options, o)
	return nil
}

// alwaysUsesTCP reports whether the URL is for a driver that doesn't take localhost for a socket.
func (s *settings) alwaysUsesTCP() bool {
	return s.form != formURL || s.isForSQLAlchemy() && !strings.HasSuffix(s.scheme, "+mysqldb")
}

func (s *settings) isForSQLAlchemy() bool { return strings.Contains(s.scheme, "+") }
