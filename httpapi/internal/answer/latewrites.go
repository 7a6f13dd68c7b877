package answer

import (
	"strconv"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/view"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// ReportLateWrite counts d and logs its evidence, if it refuses a late write. The store keeps only its
// newest refusals, and does not know the caller's address.
func (a *Sender) ReportLateWrite(c *call.Call, d *fsm.Decision) {
	if !view.IsLateWrite(d) {
		return
	}
	a.Metrics.LateWrites.Inc()
	// Callers choose names and IDs. Quotes keep them from forging fields or lines.
	fields := []any{"code", string(d.Code), "op", d.Op.String(), "resource", hclog.Quote(d.Resource)}
	if d.Key != "" && d.Key != d.Resource {
		fields = append(fields, "key", hclog.Quote(d.Key))
	}
	fields = append(fields,
		"token", d.Token, "max_token", d.MaxToken, "issued", d.Issued, "revision", d.Revision,
		"request_id", hclog.Quote(d.RequestID), "principal", view.AuthorName(c.Who.Principal), "address", call.AddressOf(c.Request).String(),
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
	a.log.Warn("late write refused", fields...)
}
