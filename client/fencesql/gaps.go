package fencesql

import (
	"context"
	"strings"

	"github.com/fencekv/fencekv/client/internal/logs"
	"github.com/fencekv/fencekv/internal/pgcheck"
)

// gapOfOldGuard replaces fencekv_gaps for the guards before version 3. Their age is a gap only if a
// table of the lock has --per-transaction, or a pooler calls for that.
const gapOfOldGuard = `SELECT CASE WHEN EXISTS (SELECT FROM pg_trigger WHERE position(
		convert_to($1::text, getdatabaseencoding()) || decode('00', 'hex') || 'per-transaction'::bytea IN tgargs) = 1)
	THEN 'The guard is outdated, and ignores --per-transaction. Run fencekv postgres repair.'
	WHEN $2::boolean THEN 'A pooler mixes up names. Protect the tables again, with --per-transaction.' ELSE '' END`

// checkTriggers refuses a lock whose table would accept late writes. A check that can't run proves nothing, so
// it is no reason to refuse.
func (db guarded) checkTriggers(ctx context.Context, lock string) error {
	if pgcheck.Skipped(ctx) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, tryTimeout)
	defer cancel()
	refusal, err := pgcheck.CheckTriggers(ctx, db.DB, lock)
	if err != nil {
		logs.WarnContext(ctx, "fencekv: the tables could not be checked", "lock", lock, "reason", err)
	}
	return refusal
}

// logGaps warns of the ways around the guard. The lock works without this check. It returns
// whether one of them is a pooler that mixes up names.
func (db guarded) logGaps(ctx context.Context, lock string) (mixesNames bool) {
	if pgcheck.Skipped(ctx) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, tryTimeout)
	defer cancel()
	mixesNames, _ = pgcheck.MixesNames(ctx, db.DB) // a broken connection shows below
	var gaps string
	err := db.QueryRowContext(ctx, `SELECT `+db.home+`fencekv_gaps($1, $2)`, lock, mixesNames).Scan(&gaps)
	if sqlState(err) == "42883" {
		logs.DebugContext(ctx, "fencekv: the guard is outdated, and can't list its gaps", "lock", lock)
		err = db.QueryRowContext(ctx, gapOfOldGuard, lock, mixesNames).Scan(&gaps)
	}
	if err != nil {
		logs.WarnContext(ctx, "fencekv: the guard could not be checked", "lock", lock, "reason", err)
	}
	for gap := range strings.Lines(gaps) {
		logs.WarnContext(ctx, "fencekv: the guard has a gap", "lock", lock, "gap", strings.TrimSpace(gap))
	}
	return mixesNames
}
