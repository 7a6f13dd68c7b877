package doctor

import (
	"cmp"
	"slices"
	"strings"
)

// checkAuditedReads finds the ways to read an audited key without being named. Every node serves reads, so
// every node must log them.
func checkAuditedReads(c *Check, f *facts) {
	var all []string
	for _, n := range f.seen {
		all = append(all, n.Status.AuditReads...)
	}
	slices.Sort(all)
	for _, prefix := range slices.Compact(all) {
		covers := func(own string) bool { return strings.HasPrefix(prefix, own) }
		var silent []string
		for _, n := range f.seen {
			if !slices.ContainsFunc(n.Status.AuditReads, covers) {
				silent = append(silent, n.Name)
			}
		}
		if len(silent) > 0 {
			c.add(Warn, "Give every node the same --audit-reads, also the replicas.",
				"Reads under %q are audited, but not on %s.", cmp.Or(prefix, "/"), strings.Join(silent, ", "))
		}
	}
	if len(all) > 0 && slices.ContainsFunc(f.seen, func(n node) bool { return !n.Status.AccessControl }) {
		c.add(Warn, "", "Without access control, the audit log has only the address of each reader.")
	}
}
