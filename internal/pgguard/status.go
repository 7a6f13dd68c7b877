package pgguard

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5/pgconn"
)

// Status says what the guard of a database covers.
type Status struct {
	Tables     []Table  `json:"tables"`
	CoversDDL  bool     `json:"coversDDL"` // and partitions that are added later
	LeaksNames bool     `json:"leaksNames"`
	Gaps       []string `json:"gaps"` // ways around the triggers, as sentences
}

// Table is a protected table. It stands for its partitions, too.
type Table struct {
	Name    string `json:"table"`
	Lock    string `json:"lock"`
	Token   uint64 `json:"token"` // the newest one that was registered, or 0
	Retired bool   `json:"retired"`
	Schema  string `json:"guardSchema"` // has fencekv_fences; quoted for SQL
}

// catalogQuery returns a Status as JSON, without the tokens. Every role may run it.
const catalogQuery = `
WITH protected AS (
  SELECT tgrelid AS relation, tgenabled IN ('O', 'A') AS enabled, pronamespace::regnamespace::text AS home,
         convert_from(btrim(tgargs, decode('00', 'hex')), getdatabaseencoding()) AS lock
  FROM pg_trigger JOIN pg_proc p ON p.oid = tgfoid WHERE tgname = 'fencekv_guard' AND proname = 'fencekv_guard'
), family AS (
  SELECT inhparent::regclass AS parent, inhrelid::regclass AS child, p.lock AS parents_lock, c.lock AS childs_lock
  FROM pg_inherits LEFT JOIN protected p ON p.relation = inhparent LEFT JOIN protected c ON c.relation = inhrelid
), tables AS (
  SELECT relation::regclass::text AS "table", lock, home AS "guardSchema" FROM protected
  WHERE relation NOT IN (SELECT child FROM family WHERE parents_lock = childs_lock)
), gaps(gap) AS (
  SELECT format('The trigger of %s is disabled.', relation::regclass) FROM protected WHERE NOT enabled
  UNION SELECT format('%s is a part of %s, but is not protected.', child, parent) FROM family
    WHERE parents_lock IS NOT NULL AND childs_lock IS NULL
  UNION SELECT format('%s can be changed without its lock through %s.', child, parent) FROM family
    WHERE childs_lock IS NOT NULL AND parents_lock IS DISTINCT FROM childs_lock
)
SELECT json_build_object(
  'tables', ARRAY(SELECT t FROM tables t ORDER BY "table"),
  'gaps', ARRAY(SELECT gap FROM gaps ORDER BY gap),
  'coversDDL', (SELECT count(*) = 3 FROM pg_event_trigger
                WHERE evtname IN ('fencekv_change', 'fencekv_before_drop', 'fencekv_drop') AND evtenabled IN ('O', 'A')))::text`

// Status inspects the guard.
func (d *Database) Status(ctx context.Context) (s Status, err error) {
	var found []byte
	if err := d.QueryRowContext(ctx, catalogQuery).Scan(&found); err != nil {
		return s, err
	}
	if err := json.Unmarshal(found, &s); err != nil {
		return s, err
	}
	for i := range s.Tables {
		t := &s.Tables[i]
		err := d.QueryRowContext(ctx, `SELECT coalesce(max(max_token), 0), coalesce(bool_or(retired_token = max_token), false)
			FROM `+t.Schema+`.fencekv_fences WHERE resource = $1`, t.Lock).Scan(&t.Token, &t.Retired)
		if refusal, ok := errors.AsType[*pgconn.PgError](err); ok && (refusal.Code == "42P01" || refusal.Code == "42703") {
			s.Gaps = append(s.Gaps, fmt.Sprintf("Nobody can change %s, because fencekv_fences was dropped.", t.Name))
		} else if err != nil {
			return s, WithHint(err)
		}
	}
	s.LeaksNames, err = d.LeaksNames(ctx)
	return s, err
}
