package pgguard

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"

	"github.com/fencekv/fencekv/internal/pgcheck"
)

// CheckRule refuses a rule that a pooler on the way to the database is proven to defeat. A check that
// can't run proves nothing, so it is no reason to refuse.
func (d *Database) CheckRule(ctx context.Context, r Rule) error {
	if r.Warn || r.PerTransaction || slices.Contains(r.SharedWith, "public") {
		return nil
	}
	if mixes, _ := d.MixesNames(ctx); mixes {
		return errors.New("nothing was changed, because a pooler passes one client's application_name on to others, so a name can't safely show a token\n" +
			"Add --per-transaction, and begin each transaction with fencekv_use")
	}
	if leak, _ := d.FindLeak(ctx); leak == ProvenLeak {
		return errors.New("nothing was changed, because a pooler would pass the holder's token on to clients that have no application_name or reset it\n" + leakAdvice)
	}
	return nil
}

// CheckHolder refuses a holder of the lock if one of its tables is proven to accept other writers. Pass the
// result of [Database.FindLeak] if the holder shows its token as a name, and otherwise NoLeak.
func (d *Database) CheckHolder(ctx context.Context, lock string, leak Leak) error {
	refusal, err := pgcheck.CheckTriggers(ctx, d.DB, lock)
	if refusal != nil {
		return refusal
	}
	var trustsNames sql.NullString
	if err == nil && leak != NoLeak {
		err = d.queryCatalog(ctx, "exposed", []any{lock}, &trustsNames)
	}
	switch {
	case err != nil:
		d.warn("the tables could not be checked: " + err.Error())
	case trustsNames.Valid && leak == ProvenLeak:
		return fmt.Errorf("a pooler would pass the token on to clients that have no application_name or reset it, so they could change %s\n%s",
			trustsNames.String, leakAdvice)
	case trustsNames.Valid && leak == SuspectedLeak:
		d.warn(LeakWarning)
	}
	return nil
}
