package httpapi

import (
	"strconv"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// logLateWrite logs the evidence if d refuses a token whose lock is over. The store keeps only its
// newest refusals, and does not know the caller's address.
func logLateWrite(log hclog.Logger, c *call, d *fsm.Decision) {
	if !isLateWrite(d) {
		return
	}
	// Callers choose names and IDs. Quotes keep them from forging fields or lines.
	fields := []any{"code", string(d.Code), "op", d.Op.String(), "resource", hclog.Quote(d.Resource)}
	if d.Key != "" && d.Key != d.Resource {
		fields = append(fields, "key", hclog.Quote(d.Key))
	}
	fields = append(fields,
		"token", d.Token, "max_token", d.MaxToken, "issued", d.Issued, "revision", d.Revision,
		"request_id", hclog.Quote(d.RequestID), "principal", authorName(c.who.Principal), "address", addressOf(c.Request).String(),
	)
	if by := d.EnforcedBy; by != nil {
		fields = append(fields,
			"enforced_cause", by.Cause.String(), "enforced_holder", hclog.Quote(by.Holder), "enforced_resource", hclog.Quote(by.Resource),
			"enforced_revision", by.Revision, "enforced_at", wire.FormatTime(by.WallMs),
		)
	}
	switch {
	case d.Applied != nil:
		fields = append(fields, "applied_earlier", strconv.FormatUint(d.Applied.Revision, 10))
	case d.Horizon != 0:
		fields = append(fields, "applied_earlier", "unknown")
	}
	log.Warn("late write refused", fields...)
}

func isLateWrite(d *fsm.Decision) bool {
	forgotten := d.Code == fsm.TokenNotIssued && d.IssuedFor == "" // or made up: the store can't tell
	return d.Op.Writes() && (d.Code == fsm.StaleOwner || d.Code == fsm.TokenRetired || forgotten)
}
