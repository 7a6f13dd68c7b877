package mysqlguard

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-sql-driver/mysql"
)

// Status says what the guard of a server covers.
type Status struct {
	Version        int      `json:"version,omitempty"` // of the guard; the oldest, if locks differ
	Tables         []Table  `json:"tables"`
	Administrators []string `json:"administrators"`  // who can write, and could give themselves the right
	Gaps           []string `json:"gaps"`            // ways around the guard, and what harms jobs or the server, as sentences
	Notes          []string `json:"notes,omitempty"` // risks that may be intended

	defined    []object // by holders
	roleWrites bool     // in MySQL
}

// Table is a protected table.
type Table struct {
	Name       string   `json:"table"`
	Lock       string   `json:"lock"`
	Token      uint64   `json:"token"` // the newest one that was registered, or 0
	Retired    bool     `json:"retired"`
	Role       string   `json:"role"` // of the holders
	SharedWith []string `json:"sharedWith,omitempty"`
	Writers    []string `json:"writers,omitempty"` // other accounts and roles that can write, except administrators
}

// Status inspects the locks whose jobs this account may run.
func (d *Database) Status(ctx context.Context) (s Status, err error) {
	err = despiteDeadlocks(ctx, func() error {
		s, err = d.inspectAll(ctx)
		return err
	})
	return s, err
}

func (d *Database) inspectAll(ctx context.Context) (Status, error) {
	s := Status{Tables: []Table{}, Administrators: []string{}, Gaps: []string{}}
	ids, err := d.lockIDs(ctx)
	if err != nil {
		return s, err
	}
	for _, id := range ids {
		err := d.inspect(ctx, id, allDatabases, &s)
		if cause, ok := errors.AsType[*mysql.MySQLError](err); ok && !isInterrupted(err) {
			if cause.Number != errProcedureDenied {
				s.Gaps = append(s.Gaps, fmt.Sprintf("The procedure fencekv.lock_%s fails: %s", id, strings.ReplaceAll(explain(err).Error(), "\n", ". ")))
			}
		} else if err != nil {
			return s, err
		}
	}
	begun, err := d.halfUpgraded(ctx)
	if err != nil {
		return s, err
	}
	for _, name := range begun {
		s.Gaps = append(s.Gaps, "The upgrade of fencekv."+name+" is unfinished, so its jobs may fail. As an administrator, run: fencekv mysql repair")
	}
	slices.SortFunc(s.Tables, func(a, b Table) int { return strings.Compare(a.Name, b.Name) })
	return s, nil
}

// StatusOf returns what concerns a holder of the lock.
func (d *Database) StatusOf(ctx context.Context, lock string) (Status, error) {
	s, err := d.inspectOne(ctx, lockID(lock), relatedDatabases)
	return s, explain(err)
}

func (d *Database) inspectOne(ctx context.Context, id, scope string) (s Status, err error) {
	err = despiteDeadlocks(ctx, func() error {
		s = Status{}
		return d.inspect(ctx, id, scope, &s)
	})
	return s, err
}

// lockIDs lists the locks whose procedures this account can see.
func (d *Database) lockIDs(ctx context.Context) ([]string, error) {
	return readColumn(d.QueryContext(ctx, `SELECT SUBSTRING(routine_name, 6) FROM information_schema.routines
		WHERE routine_schema = 'fencekv' AND `+isLock+` ORDER BY 1`))
}

func readColumn(rows *sql.Rows, err error) (values []string, _ error) {
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var value string
		if err := rows.Scan(&value); err != nil {
			return nil, err
		}
		values = append(values, value)
	}
	return values, rows.Err()
}

// Where the step status looks for objects that holders have defined. It gets this instead of a token.
const (
	relatedDatabases = "NULL"
	allDatabases     = "1"
)

// inspect adds one lock to a status.
func (d *Database) inspect(ctx context.Context, id, scope string, s *Status) error {
	rows, err := d.QueryContext(ctx, "CALL fencekv.lock_"+id+"('status', "+scope+", NULL)")
	if err != nil {
		return err
	}
	defer rows.Close()
	var tables []Table
	var installed int
	for rows.Next() {
		var t Table
		var sharers []byte
		if err := rows.Scan(&t.Name, &t.Lock, &t.Token, &t.Retired, &sharers, &installed); err != nil {
			return err
		}
		if err := json.Unmarshal(sharers, &t.SharedWith); err != nil {
			return err
		}
		t.Role = Role(t.Lock)
		tables = append(tables, t)
	}
	for rows.NextResultSet() {
		for rows.Next() {
			var kind, table, other string
			if err := rows.Scan(&kind, &table, &other); err != nil {
				return err
			}
			s.addFinding(tables, kind, table, other)
		}
	}
	if len(tables) > 0 {
		s.addVersion(installed)
	}
	s.Tables = append(s.Tables, tables...)
	return rows.Err()
}

// addVersion adds the version of a lock's guard. Each version refuses late writes, so age is no gap.
func (s *Status) addVersion(installed int) {
	s.Version = min(cmp.Or(s.Version, installed), installed)
	switch {
	case installed == 1:
		s.Notes = appendNew(s.Notes, "The guard is outdated, and overlooks some gaps. As an administrator, run: fencekv mysql repair")
	case installed < version:
		s.Notes = appendNew(s.Notes, "The guard is outdated. As an administrator, run: fencekv mysql repair")
	}
}

// addFinding adds a row of the procedure inspect about the tables of one lock.
func (s *Status) addFinding(tables []Table, kind, table, other string) {
	find := func(name string) int { return slices.IndexFunc(tables, func(t Table) bool { return t.Name == name }) }
	gap := func(format string, args ...any) { s.Gaps = appendNew(s.Gaps, fmt.Sprintf(format, args...)) }
	switch {
	case kind == "gap":
		gap("%s", other)
		var names [3]string
		if json.Unmarshal([]byte(table), &names) == nil {
			s.defined = append(s.defined, object{names[0], names[1], names[2]})
		}
	case kind == "note":
		s.Notes = appendNew(s.Notes, other)
		s.roleWrites = s.roleWrites || table == "role"
	case kind == "administrator":
		s.Administrators = appendNew(s.Administrators, other)
	case kind == "writer" && find(table) >= 0:
		t := &tables[find(table)]
		t.Writers = append(t.Writers, other)
		if !isShared(t.SharedWith, other) {
			gap("%s can change %s without the lock. Revoke that, or protect the table with --shared-with.", other, table)
		}
	case kind == "cascade" && find(other) < 0:
		gap("Changes of %s cascade to %s without the lock.", other, table)
	case kind == "missing":
		gap("The table %s no longer exists. If it was renamed, protect the new name.", table)
	case kind == "anonymous":
		gap("Holders can't log in from %s, because the anonymous account for that host comes first. Drop it.", other)
	case kind == "waiting":
		gap("A holder can't start, because an older one may still write in these sessions: %s", other)
	case kind == "blind":
		s.Notes = appendNew(s.Notes, "Without performance_schema, triggers and routines can delay the next holder.")
	case kind == "volatile":
		gap("A crash can move a fence back. Set innodb_flush_log_at_trx_commit = 1.")
	}
}

func appendNew(list []string, text string) []string {
	if slices.Contains(list, text) {
		return list
	}
	return append(list, text)
}
