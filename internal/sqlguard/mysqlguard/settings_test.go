package mysqlguard

import (
	"fmt"
	"testing"
)

// If this fails, fencekv reaches another server than the user has named, or with less TLS.
func TestSettings(t *testing.T) {
	env := map[string]string{envHost: "db", envUser: "jobs", envPassword: "p@ss", envDatabase: "shop", envSocket: "/s"}
	for url, want := range map[string]string{
		"":                                    "jobs:p@ss tcp db:3306 /shop optional",
		"mariadb://a:b%2F@[::1]:7/other":      "a:b/ tcp [::1]:7 /other optional",
		"mysql://a:@localhost":                "a: unix /s /shop none",
		"mysql://localhost:7":                 "jobs:p@ss tcp localhost:7 /shop optional",
		"mysql://h?ssl-mode=required":         "jobs:p@ss tcp h:3306 /shop required",
		"mysql://h?ssl-mode=VERIFY_IDENTITY":  "jobs:p@ss tcp h:3306 /shop verified",
		"mysql://h?ssl-mode=yes":              "refused",
		"mysql://h?ssl-ca=":                   "refused",
		"mysql://h?ssl-ca=settings_test.go":   "refused",
		"mysql://h?ssl-ca=/dev/zero":          "refused",
		"mysql://h?ssl-key=settings_test.go":  "refused",
		"mysql://a:12/part-of-the-password@h": "refused",
		"mysql://a:12#part-of-the-password@h": "refused",
		"a:b@tcp(h)/shop":                     "refused",
	} {
		if got := describe(url, env); got != want {
			t.Errorf("%q: got %q, want %q", url, got, want)
		}
	}
}

func describe(url string, env map[string]string) string {
	u, err := locate(url, func(name string) string { return env[name] })
	if err != nil {
		return "refused"
	}
	c, err := driverConfig(u)
	tls := "verified"
	switch {
	case err != nil:
		return "refused"
	case c.TLS == nil:
		tls = "none"
	case c.AllowFallbackToPlaintext:
		tls = "optional"
	case c.TLS.InsecureSkipVerify:
		tls = "required"
	}
	return fmt.Sprintf("%s:%s %s %s %s %s", c.User, c.Passwd, c.Net, c.Addr, u.Path, tls)
}
