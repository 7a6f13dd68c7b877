// Package pgguard installs and inspects the guard that makes PostgreSQL refuse the late writes of
// unmodified programs. Holders use the guard through fencesql.Register.
//
// A statement trigger on each protected table reads the token from the session's application_name,
// because most drivers take that from PGAPPNAME, and PgBouncer keeps it for each client. The trigger
// compares it with fencekv_fences, the table of package fencesql, and shares the lock's turn until the
// transaction ends. Whoever moves the fence needs the turn alone. So a write that has passed is
// committed or rolled back before the next holder starts. DESIGN.md has the rest.
package pgguard

import (
	"embed"
	"fmt"
	"regexp"
	"strings"

	"github.com/fencekv/fencekv/client/fencesql"
)

// The versions of the guard's parts. Release 0.3.0 has version 1 of each, and 0.4.0 version 2.
// Release 0.5.0 has version 3 of the first.
const (
	version       = "4"
	ddlVersion    = "2" // of ddl.sql
	fencesVersion = "2" // of the SQL in package fencesql
)

//go:embed sql
var files embed.FS

// Rule says who may change a table.
type Rule struct {
	Lock       string
	Warn       bool     // log writes instead of refusing them
	SharedWith []string // roles that need no token

	// PerTransaction accepts only the tokens that a transaction itself shows. Warn overrules it.
	PerTransaction bool
}

// Protect returns the SQL that installs or upgrades the guard and gives tables the rule. It can run again.
func (r Rule) Protect(tables ...string) string {
	arguments := []string{r.Lock}
	if r.Warn {
		arguments = append(arguments, "warn")
	} else if r.PerTransaction {
		arguments = append(arguments, "per-transaction")
	} else if len(r.SharedWith) > 0 {
		arguments = append(arguments, "refuse")
	}
	return trust(tables) + install(source("home")) + change(tables, array(append(arguments, r.SharedWith...)))
}

// Protect returns the SQL that lets only the holder of a lock change tables.
func Protect(lock string, tables ...string) string { return Rule{Lock: lock}.Protect(tables...) }

// InstallApart returns the SQL for a separate guard in the current schema, so that a demo leaves the
// database's guard alone. If the schema's name begins with fencekv_demo_, only the search_path leads there.
func InstallApart() string { return install("quote_ident(current_schema())") }

// Unprotect returns the SQL that lets everybody change the tables again.
func Unprotect(tables ...string) string { return trust(tables) + change(tables, "NULL") }

// Repair returns the SQL that upgrades the guard and restores its triggers. It changes no rule.
func Repair() string {
	return trust(nil) + call("fencekv_lock_of(0)") + // fails if there is no guard
		install(source("home")) + call("fencekv_repair(NULL)")
}

// Adopt returns the SQL that gives a lock's fence to the store that has issued token.
func Adopt(lock, storeID string, token uint64) string {
	return trust(nil) + call(fmt.Sprintf("fencekv_adopt(%s, %d) FROM set_config('fencekv.cluster', %s, true)", literal(lock), token, literal(storeID)))
}

// CoverDDL returns the SQL that extends the guard of a database to DDL and to later partitions. It does
// nothing unless the role may create event triggers.
func CoverDDL() string { return expand(source("ddl")) }

func install(home string) string {
	script := strings.NewReplacer("{{home}}", home, "{{tables}}", source("tables"), "{{check}}", source("check"),
		"{{holders}}", source("holders"), "{{gaps}}", strings.Replace(source("gaps"), "{{status}}", source("status"), 1)).Replace(source("install"))
	var functions []string
	for _, match := range regexp.MustCompile(`FUNCTION (fencekv_\w+)`).FindAllStringSubmatch(script, -1) {
		functions = append(functions, match[1])
	}
	return expand(script, "{{functions}}", array(functions), "{{fences}}", strings.TrimSpace(fencesql.PostgreSQL.Schema()))
}

func trust(tables []string) string { return expand(source("trust"), "{{names}}", array(tables)) }

func change(tables []string, rule string) string {
	return expand(source("change"), "{{names}}", array(tables), "{{rule}}", rule)
}

// call returns the SQL that calls a function of the guard, in whichever schema that is.
func call(function string) string {
	return expand("DO $$ BEGIN EXECUTE concat('SELECT ', {{home}} || '.', {{call}}); END $$;", "{{call}}", literal(function))
}

// expand fills in the parts that several files share, and further pairs of placeholder and text.
func expand(script string, pairs ...string) string {
	pairs = append(pairs, "{{version}}", version, "{{ddlVersion}}", ddlVersion, "{{fencesVersion}}", fencesVersion,
		"{{home}}", source("home"), "{{triggers}}", source("triggers"), "{{rules}}", source("rules"))
	return strings.NewReplacer(pairs...).Replace(script) + "\n\n"
}

func source(name string) string {
	text, err := files.ReadFile("sql/" + name + ".sql")
	if err != nil {
		panic(err) // the names are constants
	}
	return strings.TrimSpace(string(text))
}

func array(texts []string) string {
	literals := make([]string, len(texts))
	for i, text := range texts {
		literals[i] = literal(text)
	}
	return "ARRAY[" + strings.Join(literals, ", ") + "]::text[]"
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
