// Package mysqlguard installs and uses the guard that makes MySQL and MariaDB refuse the late writes of
// unmodified programs.
//
// Each holder of a lock gets its own account. A stored procedure compares the token, drops the older
// accounts, ends their sessions, and only then creates the new one. DESIGN.md has the rest.
package mysqlguard

import (
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// version is that of the SQL.
const version = 4

//go:embed sql
var files embed.FS

// A script is for the command-line clients and for migration tools. They need a delimiter that no
// procedure contains.
const (
	opening   = "DELIMITER ;;\n"
	delimiter = ";;\n"
	closing   = "DELIMITER ;\n"
)

// isLate is the condition that user is an account of a fence's lock, but not of its token.
const isLate = `(user REGEXP CONCAT('^fencekv_', lock_id, '_[0-9]+$')
      AND CAST(SUBSTRING_INDEX(user, '_', -1) AS UNSIGNED) NOT BETWEEN first_account AND last_account)`

// hasRDSKill is the condition that the server has the procedure with which Amazon RDS ends a session.
const hasRDSKill = `EXISTS (SELECT 1 FROM information_schema.routines WHERE routine_schema = 'mysql' AND routine_name = 'rds_kill')`

// entryMark is the comment of the procedures that have no version in their name. Those of versions 1 and 2
// lack it. It must never change.
const entryMark = "'An entry to the guard'"

// Parts of queries for the guard's procedures.
const (
	oldRoutines = "information_schema.routines WHERE routine_schema = 'fencekv' AND routine_comment <> " + entryMark
	isLock      = "routine_name REGEXP '^lock_[0-9a-f]{12}$'"
)

// tableRights are those of a holder on each table of its lock.
const tableRights = "SELECT, INSERT, UPDATE, DELETE, CREATE, DROP, ALTER, INDEX, REFERENCES"

// A procedure keeps the character set and the mode with which it was created.
const (
	setMode     = "SET NAMES utf8mb4;;\nSET @fencekv_mode = @@sql_mode, sql_mode = 'TRADITIONAL';;\n\n"
	restoreMode = "SET sql_mode = @fencekv_mode;;\n"
)

// Rule says who may change a table. An account is written as USER@HOST, and a role by its name.
type Rule struct {
	Lock       string
	Runners    []string // accounts that may register tokens
	SharedWith []string // accounts that are meant to write without the lock
}

// Protect returns the SQL that installs what the guard lacks, and gives tables the rule. It can run again.
func (r Rule) Protect(tables ...string) (string, error) {
	id := lockID(r.Lock)
	script := setMode + install() + strings.NewReplacer("{{id}}", id, "{{lock_procedure}}", lockProcedure(id), "{{name}}", literal(r.Lock)).Replace(source("lock"))
	for _, text := range r.Runners {
		runner, err := parseAccount(text)
		if err != nil {
			return "", err
		}
		script += call(versioned("run"), literal("GRANT EXECUTE ON PROCEDURE fencekv.lock_"+id+" TO "+runner.quoted()))
	}
	sharers, err := r.sharers()
	if err != nil {
		return "", err
	}
	list, _ := json.Marshal(sharers) // can't fail
	change, err := assign(versioned("assign"), tables, literal(id), literal(string(list)))
	return opening + script + restoreMode + change + closing, err
}

// sharers returns r.SharedWith as the guard writes accounts.
func (r Rule) sharers() ([]string, error) {
	sharers := []string{}
	for _, text := range r.SharedWith {
		sharer, err := parseAccount(text)
		if isAnonymous := sharer.user == "" && sharer.host != ""; err != nil && !isAnonymous {
			return nil, err
		}
		sharers = append(sharers, sharer.String())
	}
	return sharers, nil
}

// Unprotect returns the SQL that takes tables from their locks, in any version of the guard.
func Unprotect(tables ...string) (string, error) {
	change, err := assign("assign", tables, "NULL", "NULL")
	return opening + change + call("retire_unused") + closing, err
}

// Adopt returns the SQL that gives a lock's fence to the store that has issued token.
func Adopt(lock, storeID string, token uint64) string {
	return opening + Holder{lock, storeID, token}.step("adopt") + delimiter + "COMMIT" + delimiter + closing
}

// Role returns the role that all holders of a lock have.
func Role(lock string) string { return "fencekv_" + lockID(lock) }

// lockID stands for a lock in names, because that of an account has at most 32 characters.
func lockID(lock string) string {
	sum := sha256.Sum256([]byte(lock))
	return hex.EncodeToString(sum[:6])
}

// lockProcedure returns the definition of a lock's procedure, from its name on.
func lockProcedure(id string) string {
	return fmt.Sprintf("fencekv.lock_%[1]s(step TEXT, token BIGINT, store TEXT) SQL SECURITY DEFINER COMMENT %[2]s\n"+
		"CALL fencekv.dispatch('%[1]s', step, token, store)", id, entryMark)
}

// install returns the shared part of the guard. It replaces nothing, and its last statement puts it to use.
func install() string { return procedures() + expand(source("entries")) }

// procedures returns the tables, and the procedures of this version. They call only each other.
func procedures() string {
	var script string
	for _, name := range []string{"install", "accounts", "rehearsal", "rights", "definers", "holders", "sessions", "status"} {
		script += source(name)
	}
	script = regexp.MustCompile(`{{procedure (\w+)}}`).ReplaceAllString(script, "CREATE PROCEDURE IF NOT EXISTS fencekv."+versioned("$1"))
	return expand(strings.ReplaceAll(script, "CALL fencekv.", "CALL fencekv."+versioned("")))
}

func versioned(procedure string) string { return fmt.Sprintf("v%d_%s", version, procedure) }

// expand fills in the placeholders. In the SQL, only MySQL reads /*!80000 this */, and only MariaDB /*M! this */.
func expand(script string) string {
	// The server's own tables have several collations, which can't be compared.
	script = regexp.MustCompile(`{{text (\S+?)}}`).ReplaceAllString(script, "CONVERT($1 USING utf8mb4) COLLATE utf8mb4_bin")
	script = regexp.MustCompile(`{{quoted (\w+)}}`).ReplaceAllString(script, "CONCAT('`', REPLACE($1, '`', '``'), '`')")
	return strings.NewReplacer(
		"{{version}}", strconv.Itoa(version), "{{is_late}}", isLate, "{{has_rds_kill}}", hasRDSKill, "{{table_rights}}", tableRights,
		"{{entry}}", "SQL SECURITY INVOKER COMMENT "+entryMark, "{{old_routines}}", oldRoutines, "{{is_lock}}", isLock,
		"{{writers}}", writersOf("protected_tables"),
	).Replace(script)
}

// assign changes all tables or none.
func assign(procedure string, tables []string, lock, sharers string) (string, error) {
	script := "START TRANSACTION" + delimiter
	for _, table := range tables {
		schema, name, err := parseTable(table)
		if err != nil {
			return "", err
		}
		in := "DATABASE()"
		if schema != "" {
			in = literal(schema)
		}
		script += call(procedure, in, literal(name), lock, sharers)
	}
	return script + "COMMIT" + delimiter, nil
}

func call(procedure string, arguments ...string) string {
	return fmt.Sprintf("CALL fencekv.%s(%s)%s", procedure, strings.Join(arguments, ", "), delimiter)
}

// statements splits one or more scripts.
func statements(script string) []string {
	script = strings.NewReplacer(opening, "", closing, "").Replace(script)
	return strings.Split(strings.TrimSuffix(script, delimiter), delimiter)
}

func source(name string) string {
	text, err := files.ReadFile("sql/" + name + ".sql")
	if err != nil {
		panic(err) // the names are constants
	}
	return string(text) + "\n"
}
