package mysqlguard

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/cmd/fencekv/authority"
)

// If this fails, fencekv reaches another server than the user has named, or with less TLS.
func TestSettings(t *testing.T) {
	env := map[string]string{envHost: "db", envUser: "jobs", envPassword: "p@ss", envDatabase: "shop", envSocket: "/s"}
	withCA := strings.NewReplacer("=CA", "="+newCA(t), "(CA)", "("+newCA(t)+")", "=DIR", "="+filepath.Dir(newCA(t)))
	for url, want := range map[string]string{
		"":                                              "jobs:p@ss tcp db:3306 /shop optional",
		"mariadb://a:b%2F@[::1]:7/other":                "a:b/ tcp [::1]:7 /other optional",
		"mysql://a:@localhost":                          "a: unix /s /shop none",
		"mysql://localhost:7":                           "jobs:p@ss tcp localhost:7 /shop optional",
		"mysql://h?ssl-mode=required":                   "jobs:p@ss tcp h:3306 /shop required",
		"mysql://h?ssl-mode=VERIFY_IDENTITY":            "jobs:p@ss tcp h:3306 /shop verified",
		"mysql://h?ssl-mode=yes":                        "refused",
		"mysql://h?ssl-ca=":                             "refused",
		"mysql://h?ssl-ca=settings_test.go":             "refused",
		"mysql://h?ssl-ca=/dev/zero":                    "refused",
		"mysql://h?ssl-key=settings_test.go":            "refused",
		"mysql://a:12/part-of-the-password@h":           "refused",
		"mysql://a:12#part-of-the-password@h":           "refused",
		"mysql://a:12?part=of-the-password@h":           "refused",
		"a:12/part-of-the-password@h":                   "refused",
		"postgres://h":                                  "refused",
		"mysqlx://h":                                    "refused",
		"db.example.com":                                "refused",
		"mysql://h?charset=utf8mb4":                     "jobs:p@ss tcp h:3306 /shop optional",
		"mysql://h?ssl-mode=VERIFY_CA":                  "jobs:p@ss tcp h:3306 /shop verified",
		"mysql://h?ssl-mode=VERIFY_CA&ssl-ca=CA":        "jobs:p@ss tcp h:3306 /shop signed",
		"mysql://h?ssl-mode=DISABLED&ssl-mode=REQUIRED": "jobs:p@ss tcp h:3306 /shop required",
		"mysql://h?sls-mode=REQUIRED":                   "refused",
		"mysql://h?tls-version=TLSv1.3":                 "refused",
		"mysql://h?host=other":                          "refused",

		// SQLAlchemy
		"mysql+pymysql://a:b@localhost/x":                           "a:b tcp localhost:3306 /x optional",
		"mysql+mysqldb://a:b@localhost/x":                           "a:b unix /s /x none",
		"mariadb+pymysql://a:b@/x?unix_socket=/t":                   "a:b unix /t /x none",
		"mysql+pymysql://h?ssl_ca=CA":                               "jobs:p@ss tcp h:3306 /shop verified",
		"mysql+pymysql://h?ssl_ca=CA&ssl_check_hostname=false":      "jobs:p@ss tcp h:3306 /shop signed",
		"mysql+pymysql://h?ssl_check_hostname=false":                "jobs:p@ss tcp h:3306 /shop required",
		"mysql+pymysql://h?ssl_verify_identity=True":                "jobs:p@ss tcp h:3306 /shop verified",
		"mysql+pymysql://h?ssl_verify_cert=maybe":                   "refused",
		"mysql+pymysql://h?read_default_file=/etc/my.cnf":           "refused",
		"mysql+mysqlconnector://h?option_files=/etc/my.cnf":         "refused",
		"mysql+pymysql://h?ssl_capath=DIR":                          "jobs:p@ss tcp h:3306 /shop verified",
		"mysql+pymysql://h?ssl_capath=DIR&ssl_check_hostname=false": "jobs:p@ss tcp h:3306 /shop signed",
		"mysql+pymysql://h?ssl_capath=sql":                          "refused",
		"mysql+pymysql://h?ssl_capath=":                             "refused",
		// Django and Rails
		"mysql://a:b@%2Frun%2Fm.sock/x":                 "a:b unix /run/m.sock /x none",
		"mysqlgis://h?ssl-ca=CA":                        "jobs:p@ss tcp h:3306 /shop verified",
		"mysql2://h/x?encoding=utf8mb4&pool=5&sslca=CA": "jobs:p@ss tcp h:3306 /x verified",
		"trilogy://h?ssl_mode=required&sslverify=true":  "jobs:p@ss tcp h:3306 /shop verified",
		// JDBC
		"jdbc:mysql://localhost/x?user=a@b&password=c%26+&serverTimezone=UTC": "a@b:c&+ tcp localhost:3306 /x optional",
		"jdbc:mariadb://h/x?user=a&password=c%26":                             "a:c%26 tcp h:3306 /x optional",
		"jdbc:mysql://h?useSSL=false":                                         "jobs:p@ss tcp h:3306 /shop none",
		"jdbc:mysql://h?useSSL=true&enabledTLSProtocols=TLSv1.2":              "jobs:p@ss tcp h:3306 /shop required",
		"jdbc:mysql://h?useSSL=true&verifyServerCertificate=true":             "jobs:p@ss tcp h:3306 /shop verified",
		"jdbc:mysql://h?useSSL=false&sslMode=VERIFY_IDENTITY":                 "jobs:p@ss tcp h:3306 /shop verified",
		"jdbc:mariadb://h?useSsl=true":                                        "jobs:p@ss tcp h:3306 /shop verified",
		"jdbc:mariadb://h?useSsl=true&trustServerCertificate=true":            "jobs:p@ss tcp h:3306 /shop required",
		"jdbc:mariadb://h?sslMode=verify-full&trustServerCertificate=true":    "jobs:p@ss tcp h:3306 /shop verified",
		"jdbc:mysql://h?trustCertificateKeyStoreUrl=file:a.jks":               "refused",
		"jdbc:mariadb://h/x?credentialType=ENV":                               "refused",
		"jdbc:mysql://h/x?propertiesTransform=a.B":                            "refused",
		"jdbc:mysql://h,i/x":                                                  "refused",
		"jdbc:mysql:replication://h/x":                                        "refused",
		// Prisma and Node.js
		"mysql://h?connection_limit=5&sslcert=CA":    "jobs:p@ss tcp h:3306 /shop verified",
		"mysql://h?sslaccept=strict":                 "jobs:p@ss tcp h:3306 /shop verified",
		"mysql://h?sslaccept=accept_invalid_certs":   "jobs:p@ss tcp h:3306 /shop required",
		"mysql://h?sslidentity=a.p12":                "refused",
		`mysql://h?ssl={"rejectUnauthorized":true}`:  "jobs:p@ss tcp h:3306 /shop verified",
		`mysql://h?ssl={"rejectUnauthorized":false}`: "jobs:p@ss tcp h:3306 /shop required",
		`mysql://h?ssl={"ca":"text"}`:                "refused",
		"mysql://h?ssl=Amazon+RDS":                   "refused",
		"mysql://h?ssl=":                             "refused",
		"mysql://h?socketPath=/t":                    "jobs:p@ss unix /t /shop none",
		// MySQL Shell
		"a@h:7/x?ssl-ca=(CA)":       "a:p@ss tcp h:7 /x verified",
		"mysql://a@(/run/m.sock)/x": "a:p@ss unix /run/m.sock /x none",
		"a@/run%2Fm.sock":           "a:p@ss unix /run/m.sock /shop none",
		// Go
		"a:b/@?c@tcp(h)/x?parseTime=true&tls=true": "a:b/@?c tcp h:3306 /x verified",
		"a:b@tcp([::1]:7)/x?tls=skip-verify":       "a:b tcp [::1]:7 /x required",
		"a@unix(/run/m.sock)/x":                    "a:p@ss unix /run/m.sock /x none",
		"a:b@/x":                                   "a:b tcp db:3306 /x optional",
		"mysql://a:b%2F@tcp(h:7)/x":                "a:b/ tcp h:7 /x optional",
		"a@tcp(h)/x?tls=custom":                    "refused",
	} {
		if got := describe(withCA.Replace(url), env); got != want {
			t.Errorf("%q: got %q, want %q", url, got, want)
		}
	}
}

func describe(url string, env map[string]string) string {
	s, err := locate(url, func(name string) string { return env[name] })
	if err != nil {
		return "refused"
	}
	c, err := s.driverConfig(nil)
	tls := "verified"
	switch {
	case err != nil:
		return "refused"
	case c.TLS == nil:
		tls = "none"
	case c.AllowFallbackToPlaintext:
		tls = "optional"
	case s.tlsMode() == verifyCA:
		tls = "signed"
	case c.TLS.InsecureSkipVerify:
		tls = "required"
	}
	return fmt.Sprintf("%s:%s %s %s %s %s", c.User, c.Passwd, c.Net, c.Addr, "/"+s.database, tls)
}

func newCA(t *testing.T) string {
	dir := filepath.Join(t.TempDir(), "tls")
	ca, err := authority.Create(dir)
	if err == nil {
		_, err = ca.Renew()
	}
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(dir, authority.CAFile)
}

// If this fails, a program can't read the URL that it gets, finds the runner's password in it, or uses less TLS.
func TestURLOfHolder(t *testing.T) {
	const py = "mysql+pymysql://u:p@"
	for given, want := range map[string][2]string{ // for {url} and {sqlalchemy_url}
		// The first four are as in 0.4.0.
		"":                       {"mysql://u:p@localhost:3306/?socket=%2Fs", py + "localhost:3306/?unix_socket=%2Fs"},
		"mariadb://a:secret@h/x": {"mariadb://u:p@h:3306/x", py + "h:3306/x"},
		"mysql://h/x?ssl-mode=REQUIRED&ssl-ca=/c": {"mysql://u:p@h:3306/x?ssl-ca=%2Fc&ssl-mode=REQUIRED", py + "h:3306/x?ssl_check_hostname=false"},
		"mysql://h/x?ssl-ca=/c&ssl-cert=/d": {
			"mysql://u:p@h:3306/x?ssl-ca=%2Fc&ssl-cert=%2Fd", py + "h:3306/x?ssl_ca=%2Fc&ssl_cert=%2Fd&ssl_check_hostname=true&ssl_key=%2Fd",
		},
		"mysql://localhost/x?charset=utf8mb4":                                {"mysql://u:p@localhost/x?charset=utf8mb4", py + "localhost:3306/x?charset=utf8mb4&unix_socket=%2Fs"},
		"mysql://a@%2Ft/x":                                                   {"mysql://u:p@%2Ft/x", py + "localhost:3306/x?unix_socket=%2Ft"},
		"mysql+pymysql:///x?read_timeout=5":                                  {py + "localhost:3306/x?read_timeout=5&unix_socket=/s", py + "localhost:3306/x?read_timeout=5&unix_socket=%2Fs"},
		"mysql+pymysql://h/x?ssl-mode=VERIFY_CA&ssl-ca=/c":                   {py + "h:3306/x?ssl_ca=%2Fc&ssl_check_hostname=false", py + "h:3306/x?ssl_ca=%2Fc&ssl_check_hostname=false"},
		"mysql2://h/x?pool=5&password=secret":                                {"mysql2://u:p@h:3306/x?pool=5", py + "h:3306/x"},
		"jdbc:mariadb://h/x?user=a&password=secret&sessionVariables=a=1,b=2": {"jdbc:mariadb://h:3306/x?sessionVariables=a=1,b=2&user=u&password=p", py + "h:3306/x"},
		"mysql://h/x?ssl-mode=DISABLED": {
			"mysql://u:p@h:3306/x?ssl-mode=DISABLED", py + "h:3306/x?ssl_disabled=true",
		},
		"mysql://h/x?ssl-mode=VERIFY_CA": {
			"mysql://u:p@h:3306/x?ssl-mode=VERIFY_CA", py + "h:3306/x?ssl_capath=%2Fetc%2Fssl%2Fcerts&ssl_check_hostname=true",
		},
		"a:secret@tcp(h)/x?tls=true&charset=utf8mb4,utf8": {
			"u:p@tcp(h:3306)/x?tls=true&charset=utf8mb4,utf8", py + "h:3306/x?charset=utf8mb4&ssl_capath=%2Fetc%2Fssl%2Fcerts&ssl_check_hostname=true",
		},
	} {
		env := func(name string) string { return map[string]string{envSocket: "/s"}[name] }
		s, err := locate(given, env)
		if err != nil {
			t.Fatalf("%q: %v", given, err)
		}
		d, holder := Database{settings: s, env: env}, Account{User: "u", Password: "p"}
		if got := [2]string{d.URL(holder), d.SQLAlchemyURL(holder)}; got != want {
			t.Errorf("%q:\n got %q\nwant %q", given, got, want)
		}
		for _, url := range want { // a nested command reads it
			if again, err := locate(url, env); err != nil || again.tlsMode() < s.tlsMode() {
				t.Errorf("%q is refused, or asks for less TLS: %v", url, err)
			}
		}
	}
}
