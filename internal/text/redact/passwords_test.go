package redact

import (
	"slices"
	"strings"
	"testing"
)

// If this fails, a plan shows a password, or hides what a reviewer must see. Each password is between « and ».
func TestFindPasswords(t *testing.T) {
	for _, test := range [][2]string{
		{"app/db_password", "«x»"},
		{"app/db/password", "«123456»"},
		{"app/PGPASSWORD", "«x»"},
		{"app/SMTP_PASS", "«x»"},
		{"app/clientSecret", "«x»"},
		{"app/smtpPass", "«x»"},
		{"app/adminPwd", "«x»"},
		{"app/DB_PASSWORD_RO", "«x»"},
		{"app/passwords/alice", "«x»"},
		{"app/passwords/min_length", "8"},
		{"app/api_keys/stripe", "«x»"},
		{"app/headers", "Accept: text/plain\nAuthorization: Bearer «x»"},
		{"app/cacheByPassport", "x"},
		{"app/SECRET_KEY_BASE", "«x»"},
		{"app/AWS_SECRET_ACCESS_KEY", "«x»"},
		{"app/stripe/api-key", "«x»"},
		{"app/password_old", "«x»"},
		{"secrets/web/port", "«5432»"},
		{"app/secrets/mail", "«x»"},
		{"app/max_tokens", "4096"},
		{"app/cost_per_token", "0.002"},
		{"app/require_password", "true"},
		{"app/password", "null"},
		{"app/password_file", "/run/x"},
		{"app/token_url", "https://id.example:8443/token"},
		{"app/sort_key", "name"},
		{"app/bypass", "cache"},
		{"_schema/app/password", `{"type":"string"}`},
		{"app/url", "postgres://app:«p@ss»@db:5432/shop"},
		{"app/url", "amqp://app:«a/b+c»@mq"},
		{"app/url", "redis://:«123»@a,redis://:«456»@b"},
		{"app/url", "app:«x»@tcp(db:3306)/shop"},
		{"app/url", "https://registry.example:5000/image@sha256"},
		{"app/url", "ssh://git@example.com/a mailto:kim@example.com"},
		{"app/url", "jdbc:postgresql://db/shop?password=«x»&ssl=true"},
		{"app/dsn", "Server=db;Pwd=«x»;Pooling=true"},
		{"app/tls", "cert\n«-----BEGIN RSA PRIVATE KEY-----\nabc\n-----END RSA PRIVATE KEY-----»\n"},
		{"app/tls", "-----BEGIN CERTIFICATE-----\nabc\n-----END CERTIFICATE-----"},
		{"app/users", `[{"name":"kim","password":"«a\"b»","max_tokens":5,"token":null}]`},
		{"app/db.yaml", "host: db\npassword: «two words»\ntoken: true\nsecret:\n  name: x\napi_key: |«\n  abc»\nport: 1"},
		{"app/.env", "A=1\nDB_PASSWORD=«a&b;c»\nAPI_TOKEN='«x y»'"},
		{"app/nginx.conf", "proxy_pass http://backend:80;"},
	} {
		value := strings.NewReplacer("«", "", "»", "").Replace(test[1])
		got := value
		for _, span := range slices.Backward(FindPasswords(test[0], []byte(value))) {
			got = got[:span.Start] + "«" + got[span.Start:span.End] + "»" + got[span.End:]
		}
		if got != test[1] {
			t.Errorf("%s: got %q, want %q", test[0], got, test[1])
		}
	}
}
