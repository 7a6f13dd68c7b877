package trees

import (
	"strings"
	"testing"
)

// If this fails, a misspelled --exclude lets keys through, or a harmless one stops a pipeline.
func TestRespell(t *testing.T) {
	const nested = "db/host db/password mail/password log_level dbx"
	for _, c := range []struct{ pattern, names, want string }{
		{"db/,mail/", nested, "db/ mail/"},
		{"db, later/", nested, "db/ later/"},
		{"db/ mail/", nested, "db/ mail/"},
		{"db|mail", nested, "db/ mail/"},
		{"{db,mail}/password", nested, "db/password mail/password"},
		{"^(db|mail)/", nested, "db/ mail/"},
		{"(db|mail).*", "db.host mail.port", "db.* mail.*"},
		{"db/\r", nested, "db/"},
		{"'db/'", nested, "db/"},
		{"./db", nested, "db/"},
		{"^db/.*$", nested, "db/*"},
		{"dbx,prod/db/", nested, "dbx db/"},
		{"db.host", nested, "db/host"},
		{"db:host", nested, "db/host"},
		{"DB_HOST", nested, "db/host"},
		{"DB__HOST", nested, "db/host"},
		{"db.*", nested, "db/*"},
		{"*.password", nested, "*/password"},
		{"password", nested, "*/password"},
		{"**/dbx", nested, "dbx"},
		{"LOG_LEVEL", nested, "log_level"},
		{"log_", nested, "log_*"},
		{"db", "db.host db.port dbx", "db.*"},
		{"db/", "db.host DB_PORT DB/USER", "DB/ DB_* db.*"},
		{"db/host", "db.host db.port", "db.host"},
		{"a.b", "A/B/c", "A/B/"},
		{"X*", "x[0] y", "x*"},
		{"db/", "log/db db.host", "db.*"},
		{"db/", "log/db web/db/host", "*/db/"},
		{"db", "log/db", "*/db"},
		{"db/", "log/db log.db LOG_DB db DB", ""},
		{"db/*", "log/db", ""},
		{"db.*", "log/db", ""},
		{"db/,mail/", "log/db mail/port", "db/ mail/"},
		{"log/", nested, ""},
		{"level", nested, ""},
		{"d", nested, ""},
		{"tls/,cache/", nested, ""},
		{"[a,b]", nested, ""},
		{",", nested, ""},
	} {
		if got := strings.Join(Respell(c.pattern, strings.Fields(c.names), "prod/"), " "); got != c.want {
			t.Errorf("%q among %s is %q, want %q", c.pattern, c.names, got, c.want)
		}
	}
}
