package pgguard

import (
	"context"
	"database/sql"
	"errors"
	"strconv"
)

// Fences calls found for each lock that protects a table and has had a holder, in order of name. A table
// that is missing for the moment counts, too. storeID is empty if no holder has named its store.
func (d *Database) Fences(ctx context.Context, found func(lock, storeID string, token uint64)) error {
	if _, err := d.ExecContext(ctx, trust(nil)); err != nil {
		return WithHint(err)
	}
	var home sql.NullString
	if err := d.QueryRowContext(ctx, expand("SELECT {{home}}")).Scan(&home); err != nil {
		return err
	}
	if !home.Valid {
		return errors.New("the guard is not in this database\nCheck --url, or the PG* variables")
	}
	rows, err := d.QueryContext(ctx, expand(`WITH triggers AS ({{triggers}}
		), rules AS ({{rules}}
		) SELECT f.resource, coalesce(lpad(to_hex(c.retired_token), 16, '0'), ''), f.max_token
		FROM {{table}} f LEFT JOIN {{table}} c ON c.resource = '/fencekv/cluster/' || f.resource
		WHERE (c.retired_token IS NOT NULL OR f.max_token > 0) AND f.resource IN (SELECT rule[1] FROM triggers UNION SELECT rule[1] FROM rules)
		ORDER BY 1`, "{{table}}", home.String+".fencekv_fences"))
	if err != nil {
		return WithHint(err)
	}
	defer rows.Close()
	for rows.Next() {
		var lock, storeID string
		var token uint64
		if err := rows.Scan(&lock, &storeID, &token); err != nil {
			return err
		}
		found(lock, storeID, token)
	}
	return rows.Err()
}

// Inherit runs [Adopt], but only if the fence belongs to the store previous and is below token.
func (d *Database) Inherit(ctx context.Context, lock, previous, storeID string, token uint64) error {
	check := expand(source("inherit"), "{{lock}}", literal(lock), "{{previous}}", literal(previous), "{{token}}", strconv.FormatUint(token, 10))
	return d.Run(ctx, trust(nil)+check+Adopt(lock, storeID, token))
}
