package pgcheck

import (
	"context"
	"database/sql"
	"errors"
)

// openTableQuery names a table of the lock $1 whose trigger is missing or disabled, if this role may not restore
// it. It reads only the catalog, and so works with every guard. The clients for Python and Java have a copy.
const openTableQuery = `SELECT min(c.oid::regclass::text)
	FROM pg_proc saved, json_to_recordset(nullif(split_part(prosrc, '$rules$', 2), '')::json) AS r(schema name, name name, rule text[])
		JOIN pg_namespace n ON nspname = r.schema
		JOIN pg_class c ON relnamespace = n.oid AND relname = r.name AND relkind IN ('r', 'p', 'f')
	WHERE saved.proname = 'fencekv_saved_rules' AND rule[1] = $1
		AND rule[2] IS DISTINCT FROM 'warn' AND NOT pg_has_role(relowner, 'USAGE')
		AND NOT coalesce((
			SELECT bool_or(tgenabled IN ('O', 'A')) FROM pg_trigger JOIN pg_proc p ON p.oid = tgfoid
			WHERE tgrelid = c.oid AND tgtype & 1 = 0 AND p.proname IN ('fencekv_guard', 'fencekv_lenient_guard')
		), has_table_privilege(c.oid, 'TRIGGER'))`

// CheckTriggers returns a refusal if a table of the lock would accept late writes even after a holder has
// registered through db. An err means that the check could not run, which proves nothing.
func CheckTriggers(ctx context.Context, db *sql.DB, lock string) (refusal, err error) {
	var table sql.NullString
	if err := QueryCatalog(ctx, db, openTableQuery, []any{lock}, &table); err != nil || !table.Valid {
		return nil, err
	}
	return errors.New(table.String + " would accept late writes, because its trigger is missing or disabled, and this role can't restore it\n" +
		"Run fencekv postgres repair as its owner. If your jobs replace the table, run that as a superuser"), nil
}

// QueryCatalog runs a query of the catalog that returns one row.
func QueryCatalog(ctx context.Context, db *sql.DB, query string, args []any, results ...any) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	// The planner overestimates the query, and would compile it for seconds.
	if _, err := tx.ExecContext(ctx, `SELECT set_config('jit', 'off', true) WHERE current_setting('jit', true) = 'on'`); err != nil {
		return err
	}
	return tx.QueryRowContext(ctx, query, args...).Scan(results...)
}
