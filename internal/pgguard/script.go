// Package pgguard installs and inspects the guard that makes PostgreSQL refuse the late writes of
// unmodified programs. Holders use the guard through fencesql.Register.
//
// A statement trigger on each protected table reads the token from the session's application_name,
// because most drivers take that from PGAPPNAME, and PgBouncer keeps it for each client. The trigger
// compares it with fencekv_fences, the table of package fencesql, and shares the lock's turn until the
// transaction ends. Whoever moves the fence needs the turn alone. So a write that has passed is
// committed or rolled back before the next holder starts.
package pgguard

import (
	_ "embed"
	"fmt"
	"strings"

	"github.com/fencekv/fencekv/client/fencesql"
)

//go:embed guard.sql
var guardSQL string

// CoverDDL is the SQL that extends the guard of a database to DDL and to later partitions. It does
// nothing unless the role may create event triggers.
//
//go:embed ddl.sql
var CoverDDL string

// Protect returns the SQL that installs the guard and protects tables with a lock. It can run again.
func Protect(lock string, tables ...string) string {
	script := strings.Replace(guardSQL, "{{fences}}", strings.TrimSpace(fencesql.PostgreSQL.Schema()), 1) + "\n"
	for _, table := range tables {
		script += fmt.Sprintf("SELECT fencekv_protect(fencekv_table(%s), %s);\n", literal(table), literal(lock))
	}
	return script
}

// Unprotect returns the SQL that lets everybody change the tables again.
func Unprotect(tables ...string) (script string) {
	for _, table := range tables {
		script += fmt.Sprintf("SELECT fencekv_unprotect(fencekv_table(%s));\n", literal(table))
	}
	return script
}

// literal returns text as a constant of SQL. It escapes all but plain ASCII, so that no setting,
// encoding, terminal or migration tool gives a character another meaning.
func literal(text string) string {
	var escaped strings.Builder
	for _, r := range text {
		if r < ' ' || r > '~' || strings.ContainsRune(`'\$;%?:{}`, r) {
			fmt.Fprintf(&escaped, `\U%08X`, r)
		} else {
			escaped.WriteRune(r)
		}
	}
	if escaped.String() == text {
		return "'" + text + "'"
	}
	return "E'" + escaped.String() + "'"
}
