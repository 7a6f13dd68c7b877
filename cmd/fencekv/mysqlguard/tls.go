package mysqlguard

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/internal/certs"
	"github.com/fencekv/fencekv/internal/text/lazy"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// tlsMode says how much a connection demands. Each mode includes those before it.
type tlsMode int

const (
	unstated tlsMode = iota
	disabled
	preferred
	required
	verifyCA
	verifyIdentity
)

// tlsSettings are what the options of a URL say about TLS. Where they disagree, the strictest counts.
type tlsSettings struct {
	mode    tlsMode // that an option names
	atLeast tlsMode // what switches demand
	implied tlsMode // the default of the URL's driver
	relaxed tlsMode // the limit to which a switch lowers a default
	files   certs.Files
	caDirs  string // with further CAs, in the form of SSL_CERT_DIR
	sslcert string // a CA for Prisma, but the client's certificate for Rails
}

// The tables have names and values in the spelling of simplify.
var (
	modeNames = map[string]tlsMode{
		"": unstated, "disabled": disabled, "disable": disabled, "preferred": preferred, "prefer": preferred,
		"required": required, "require": required, "trust": required,
		"verifyca": verifyCA, "verifyidentity": verifyIdentity, "verifyfull": verifyIdentity,
	}
	// modeOptions name a mode.
	modeOptions = map[string]map[string]tlsMode{
		"sslmode":   modeNames,
		"sslaccept": {"strict": verifyIdentity, "acceptinvalidcerts": required},
		"tls":       {"true": verifyIdentity, "1": verifyIdentity, "false": disabled, "0": disabled, "skipverify": required, "preferred": preferred},
		"ssl":       {"true": verifyIdentity, "1": verifyIdentity, "false": disabled, "0": disabled},
	}
	// switches have one effect if they are on, and another if they are off.
	switches = map[string]struct{ on, off tlsSettings }{
		"usessl":                         {on: tlsSettings{atLeast: required}, off: tlsSettings{mode: disabled}},
		"requiressl":                     {on: tlsSettings{atLeast: required}},
		"verifyservercertificate":        {on: tlsSettings{atLeast: verifyCA}},
		"trustservercertificate":         {on: tlsSettings{relaxed: required}},
		"disablesslhostnameverification": {on: tlsSettings{relaxed: verifyCA}},
		"ssldisabled":                    {on: tlsSettings{mode: disabled}},
		"sslcheckhostname":               {on: tlsSettings{atLeast: verifyIdentity}, off: tlsSettings{atLeast: required, relaxed: verifyCA}},
		"sslverifycert":                  {on: tlsSettings{atLeast: verifyCA}},
		"sslverifyidentity":              {on: tlsSettings{atLeast: verifyIdentity}},
		"sslverify":                      {on: tlsSettings{atLeast: verifyIdentity}},
		"sslverifyservercert":            {on: tlsSettings{atLeast: verifyIdentity}},
	}
	booleans = map[string]bool{"": true, "true": true, "1": true, "yes": true, "on": true, "false": false, "0": false, "no": false, "off": false}

	versionOption = lazy.Regexp(`^(tlsversions?|enabledtlsprotocols|enabledsslprotocolsuites)$`)
	tlsWord       = lazy.Regexp(`ssl|tls|cert|trust|verif|^secur|crypt|cipher|keystore|fingerprint`)
)

// isAboutTLS also reports unknown options that may ask for TLS, by their name or their value.
func (o option) isAboutTLS() bool {
	return tlsWord().MatchString(strings.ToLower(o.name)) || modeNames[simplify(o.value)] >= required
}

// addTLSOption refuses what it doesn't understand, because ignoring it could weaken the connection.
func (s *settings) addTLSOption(o option) error {
	t, key, value := &s.tls, o.key(), simplify(o.value)
	if key == "ssl" && json.Valid([]byte(o.value)) && o.value[0] == '{' {
		return t.addNodeOption(o.value)
	}
	if versionOption().MatchString(key) && strings.Contains(value, "tlsv1.2") { // fencekv uses no older one
		return nil
	}
	if modes, ok := modeOptions[key]; ok {
		mode, ok := modes[value]
		if !ok {
			return fmt.Errorf("fencekv doesn't know this value of %s\n%s", o.name, tlsAdvice)
		}
		t.mode = max(t.mode, mode)
		return nil
	}
	if effects, ok := switches[key]; ok {
		isOn, ok := booleans[value]
		if !ok {
			return fmt.Errorf("%s must be true or false", o.name)
		}
		effect := effects.off
		if isOn {
			effect = effects.on
		}
		t.mode, t.atLeast, t.relaxed = max(t.mode, effect.mode), max(t.atLeast, effect.atLeast), max(t.relaxed, effect.relaxed)
		if key == "usessl" && isOn && s.scheme == "mariadb" { // MariaDB's driver then verifies the server
			t.implied = verifyIdentity
		}
		return nil
	}
	file := map[string]*string{"sslca": &t.files.CA, "sslcapath": &t.caDirs, "serversslcert": &t.files.CA, "sslcert": &t.files.Cert, "sslkey": &t.files.Key}[key]
	switch {
	case file == nil:
		return fmt.Errorf("the URL of the database has the unknown option %q, which may be about TLS\n%s", o.name, tlsAdvice)
	case (file == &t.files.CA || file == &t.caDirs) && o.path() == "":
		return fmt.Errorf("%s is empty", o.name)
	case o.name == "sslcert" && s.scheme == "mysql":
		file = &t.sslcert
	}
	*file = cmp.Or(*file, o.path())
	return nil
}

const tlsAdvice = "Use ssl-ca, ssl-cert, ssl-key and ssl-mode, which must be DISABLED, PREFERRED, REQUIRED, VERIFY_CA or VERIFY_IDENTITY"

// addNodeOption reads an object such as {"rejectUnauthorized":true}.
func (t *tlsSettings) addNodeOption(text string) error {
	var fields map[string]bool
	err := json.Unmarshal([]byte(text), &fields)
	verifies, stated := fields["rejectUnauthorized"]
	delete(fields, "rejectUnauthorized")
	switch {
	case err != nil || len(fields) > 0:
		return errors.New("in the option ssl, fencekv knows only rejectUnauthorized\n" + tlsAdvice)
	case stated && !verifies:
		t.mode = max(t.mode, required)
	default:
		t.mode = verifyIdentity
	}
	return nil
}

func (s *settings) tlsFiles() certs.Files {
	files := s.tls.files
	if files.Key == "" {
		files.CA = cmp.Or(files.CA, s.tls.sslcert)
	} else {
		files.Cert = cmp.Or(files.Cert, s.tls.sslcert)
	}
	files.Key = cmp.Or(files.Key, files.Cert)
	return files
}

// tlsMode returns the mode that fencekv follows. Anybody can get a certificate from one of the system's CAs, so with
// those only the host name identifies the server.
func (s *settings) tlsMode() tlsMode {
	mode := s.askedTLSMode()
	if mode == verifyCA && s.trustsSystem() {
		return verifyIdentity
	}
	return mode
}

// trustsSystem reports whether the options name no CA.
func (s *settings) trustsSystem() bool { return s.tlsFiles().CA == "" && s.tls.caDirs == "" }

// certificateAdvice says what to set if err is the refusal of the server's certificate. Otherwise it is empty.
func (s *settings) certificateAdvice(err error) string {
	_, otherName := errors.AsType[x509.HostnameError](err)
	_, otherCA := errors.AsType[x509.UnknownAuthorityError](err)
	switch {
	case otherName && s.askedTLSMode() == verifyCA:
		// A driver's switch names no mode, so ssl-ca alone would raise it to VERIFY_IDENTITY.
		return "Without ssl-ca, VERIFY_CA also checks the host name. Put ssl-mode=VERIFY_CA and ssl-ca=FILE with the server's CA into the URL, or use a name from its certificate"
	case otherName:
		return "Use a name from the server's certificate, or add ssl-mode=VERIFY_CA and ssl-ca=FILE with its own CA to the URL"
	case otherCA:
		return "Give the server's CA in the URL, as ssl-ca=FILE"
	}
	return ""
}

// askedTLSMode returns the mode that the options ask for.
func (s *settings) askedTLSMode() tlsMode {
	t, files := s.tls, s.tlsFiles()
	if t.mode != unstated {
		return max(t.mode, t.atLeast)
	}
	byDefault := preferred
	switch {
	case files.CA != "", t.caDirs != "":
		byDefault = verifyIdentity
	case files.Cert != "":
		byDefault = required
	case s.socket != "":
		byDefault = disabled
	}
	return max(t.atLeast, min(max(byDefault, t.implied), cmp.Or(t.relaxed, verifyIdentity)))
}

// tlsConfig returns nil for a connection without TLS.
func (s *settings) tlsConfig(encrypted func()) (*tls.Config, error) {
	files, mode := s.tlsFiles(), s.tlsMode()
	if files.Cert == "" && slices.ContainsFunc(s.options, func(o option) bool { return o.key() == "sslkey" }) {
		return nil, errors.New("ssl-key needs ssl-cert")
	}
	content, err := files.Load(nil)
	if err != nil {
		return nil, fmt.Errorf("TLS for the database: %w", err)
	}
	if mode == disabled {
		return nil, nil
	}
	config := content.ClientConfig()
	if s.tls.caDirs != "" {
		config.RootCAs = cmp.Or(config.RootCAs, x509.NewCertPool()).Clone()
		if !addCAs(config.RootCAs, s.tls.caDirs) && files.CA == "" {
			return nil, fmt.Errorf("TLS for the database: there is no certificate in the directory %q", s.tls.caDirs)
		}
	}
	config.ServerName, config.InsecureSkipVerify = s.host, mode != verifyIdentity
	config.VerifyConnection = func(state tls.ConnectionState) error {
		encrypted()
		if mode != verifyCA {
			return nil
		}
		options := x509.VerifyOptions{Roots: config.RootCAs, Intermediates: x509.NewCertPool()}
		for _, signer := range state.PeerCertificates[1:] {
			options.Intermediates.AddCert(signer)
		}
		_, err := state.PeerCertificates[0].Verify(options)
		return err
	}
	return config, nil
}

// addCAs adds the certificates in a list of directories, and reports whether there are any. Like OpenSSL, it
// skips other files.
func addCAs(pool *x509.CertPool, dirs string) (found bool) {
	for _, dir := range filepath.SplitList(dirs) {
		entries, _ := os.ReadDir(dir)
		for _, entry := range entries {
			if path := filepath.Join(dir, entry.Name()); isFile(path) {
				text, err := textfile.ReadBytes(path, textfile.MaxSettings)
				found = err == nil && pool.AppendCertsFromPEM(text) || found
			}
		}
	}
	return found
}
