package pgguard

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/fencekv/fencekv/internal/pgcheck"
)

// Status says what the guard of a database covers.
type Status struct {
	Tables     []Table  `json:"tables"`
	CoversDDL  bool     `json:"coversDDL"` // and partitions that are added later
	LeaksNames bool     `json:"leaksNames"`
	Gaps       []string `json:"gaps"`            // ways around the triggers, as sentences
	Notes      []string `json:"notes,omitempty"` // what the guard means for other work, its age, and the last overrides
}

// Table is a protected table. It stands for its partitions, too.
type Table struct {
	Name    string `json:"table"`
	Lock    string `json:"lock"`
	Token   uint64 `json:"token"` // the newest one that was registered, or 0
	Retired bool   `json:"retired"`
	Schema  string `json:"guardSchema"` // has fencekv_fences; quoted for SQL

	Warns      bool     `json:"warns,omitempty"`
	SharedWith []string `json:"sharedWith,omitempty"`

	PerTransaction bool `json:"perTransaction,omitempty"`
}

// Status inspects the guard.
func (d *Database) Status(ctx context.Context) (Status, error) {
	mixesNames, err := d.MixesNames(ctx)
	if err == nil && !mixesNames {
		mixesNames, err = d.hidesPooler(ctx)
	}
	if err != nil {
		return Status{}, err
	}
	s, err := d.readCatalog(ctx, "", mixesNames)
	if err != nil {
		return s, err
	}
	for i := range s.Tables {
		if err := d.readFence(ctx, &s, &s.Tables[i]); err != nil {
			return s, WithHint(err)
		}
	}
	if !mixesNames { // which no setting of PgBouncer would mend
		var leak Leak
		leak, err = d.FindLeak(ctx)
		s.LeaksNames = leak != NoLeak
	}
	return s, err
}

// Gaps returns the gaps that concern a holder of the lock with this connection's role. Pass the result
// of [Database.MixesNames].
func (d *Database) Gaps(ctx context.Context, lock string, mixesNames bool) ([]string, error) {
	s, err := d.readCatalog(ctx, lock, mixesNames)
	return s.Gaps, err
}

func (d *Database) readCatalog(ctx context.Context, lock string, mixesNames bool) (s Status, err error) {
	var found []byte
	if err := d.queryCatalog(ctx, "status", []any{lock, mixesNames}, &found); err != nil {
		return s, err
	}
	err = json.Unmarshal(found, &s)
	return s, err
}

// queryCatalog runs the query in a file, which returns one row.
func (d *Database) queryCatalog(ctx context.Context, file string, args []any, results ...any) error {
	return pgcheck.QueryCatalog(ctx, d.DB, expand(source(file)), args, results...)
}

// readFence adds what fencekv_fences says about a table.
func (d *Database) readFence(ctx context.Context, s *Status, t *Table) error {
	var override string
	err := d.QueryRowContext(ctx, `SELECT coalesce(max(max_token), 0), coalesce(bool_or(retired_token = max_token), false),
			coalesce(replace(max(resource) FILTER (WHERE resource <> $1), '/fencekv/override/', 'Last override of '), '')
		FROM `+t.Schema+`.fencekv_fences WHERE resource = $1 OR max_token = 0 AND strpos(resource, '/fencekv/override/' || to_json($1::text)) = 1`,
		t.Lock).Scan(&t.Token, &t.Retired, &override)
	if refusal, ok := errors.AsType[*pgconn.PgError](err); ok && (refusal.Code == "42P01" || refusal.Code == "42703") {
		s.Gaps = append(s.Gaps, fmt.Sprintf("Nobody can change %s, because fencekv_fences was dropped.", t.Name))
		return nil
	}
	if override != "" && !slices.Contains(s.Notes, override) {
		s.Notes = append(s.Notes, override)
	}
	return err
}
