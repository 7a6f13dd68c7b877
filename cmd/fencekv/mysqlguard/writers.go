package mysqlguard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-sql-driver/mysql"

	"github.com/fencekv/fencekv/internal/text/shell"
)

// writersOf returns the query for the accounts and roles that can change tables without being holders.
// tables has the columns of protected_tables. The query needs the name this_lock for a lock's ID.
//
// With MySQL's partial revokes, the name of a database has no wildcards. A global right then counts unless the
// account's restrictions for the table's database include it.
func writersOf(tables string) string {
	return strings.Replace(strings.TrimSpace(source("writers")), "{{tables}}", tables, 1)
}

// isShared reports whether an account or role is among those that are meant to write without the lock.
func isShared(sharers []string, account string) bool {
	return slices.Contains(sharers, account) || slices.Contains(sharers, strings.TrimSuffix(account, "@%"))
}

// CheckRule refuses to protect a table for the first time while an account can change it that is neither an
// administrator nor in r.SharedWith. It needs no guard, and changes nothing.
func (d *Database) CheckRule(ctx context.Context, r Rule, tables ...string) error {
	sharers, err := r.sharers()
	if err != nil {
		return err
	}
	var findings, flags []string
	for _, table := range tables {
		var writers []string
		err := despiteDeadlocks(ctx, func() (err error) {
			writers, err = d.writersOfNewTable(ctx, r.Lock, table)
			return err
		})
		if err != nil {
			return fmt.Errorf("nothing was changed: %w", explain(err))
		}
		writers = slices.DeleteFunc(writers, func(account string) bool { return isShared(sharers, account) })
		if len(writers) > 0 {
			findings = append(findings, fmt.Sprintf("%s can change %s", strings.Join(writers, ", "), table))
		}
		for _, account := range writers {
			flags = appendNew(flags, shell.Command("--shared-with %s", account))
		}
	}
	if len(findings) == 0 {
		return nil
	}
	return fmt.Errorf("nothing was changed, because a job could log in past the fence: %s\n"+
		"Revoke that right first. To keep it, or until your jobs run under the lock, add: %s", strings.Join(findings, "; "), strings.Join(flags, " "))
}

// writersOfNewTable returns who can change a table, except administrators. It returns nobody if the table
// already has a lock, or doesn't exist.
func (d *Database) writersOfNewTable(ctx context.Context, lock, table string) ([]string, error) {
	schema, name, err := parseTable(table)
	if err != nil {
		return nil, err
	}
	stored := func(name string) string { // as the procedure assign stores it
		return fmt.Sprintf("CONVERT(IF(@@lower_case_table_names = 1, LOWER(%[1]s), %[1]s) USING utf8mb4) COLLATE utf8mb4_bin", literal(name))
	}
	schema, name = stored(cmp.Or(schema, d.settings.database)), stored(name)
	locks, err := readColumn(d.QueryContext(ctx, "SELECT lock_id FROM fencekv.protected_tables WHERE schema_name = "+schema+" AND table_name = "+name))
	if cause, ok := errors.AsType[*mysql.MySQLError](err); ok && slices.Contains([]uint16{errNoDatabase, errNoTable}, cause.Number) {
		err = nil // there is no guard yet
	}
	if err != nil || len(locks) > 0 {
		return nil, err
	}
	newTable := fmt.Sprintf(`(SELECT %[1]s AS schema_name, %[2]s AS table_name, '%[3]s' AS lock_id, '%[3]s' AS this_lock
		FROM information_schema.tables WHERE table_schema = %[1]s AND table_name = %[2]s AND table_type NOT LIKE '%%VIEW')`, schema, name, lockID(lock))
	return readColumn(d.QueryContext(ctx, "SELECT DISTINCT account FROM ("+writersOf(newTable)+") writers WHERE kind = 'writer' ORDER BY 1"))
}

// CheckRunner refuses this account as a runner of the lock if it can change one of the lock's tables by
// itself, because a job that logs in with it isn't fenced. Administrators and the accounts of --shared-with
// pass. A check that can't run proves nothing, so it is no reason to refuse.
func (d *Database) CheckRunner(ctx context.Context, lock string) error {
	s, err := d.StatusOf(ctx, lock)
	if err != nil {
		return nil
	}
	var account string
	if d.QueryRowContext(ctx, "SELECT CURRENT_USER()").Scan(&account) != nil || slices.Contains(s.Administrators, account) {
		return nil
	}
	roles, _ := readColumn(d.QueryContext(ctx, `SELECT CONCAT(role_name /*!80000 , '@', role_host */)
		FROM information_schema.enabled_roles WHERE role_name IS NOT NULL`))
	own := append(roles, account, "PUBLIC") // in MariaDB, every account has that role
	for _, t := range s.Tables {
		if isShared(t.SharedWith, account) {
			continue
		}
		for _, writer := range t.Writers {
			if slices.Contains(own, writer) && !isShared(t.SharedWith, writer) {
				return fmt.Errorf("the account %s can change %s without the lock, so a program that logs in with it would not be fenced\n"+
					"Revoke that right from %s. To keep it, protect the table again, and add: %s", account, t.Name, writer, shell.Command("--shared-with %s", writer))
			}
		}
	}
	return nil
}
