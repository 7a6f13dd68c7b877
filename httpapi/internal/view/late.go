package view

import "github.com/fencekv/fencekv/fsm"

// IsLateWrite reports whether d refuses a write because its token is not valid for the key. The log,
// the counter of the alert, the command line and the console all follow this definition.
//
// The token of another lock counts, too. The store can't tell it from an old one once that lock has
// ended, and a difference would show callers which tokens are in use where they may not read.
//
// The put of a consumer's report doesn't count. No lock protects it, and its client just takes a new lease.
func IsLateWrite(d *fsm.Decision) bool {
	if d.Op == fsm.KindPut && fsm.IsReport(d.Resource) {
		return false
	}
	return d.Op.Writes() && (d.Code == fsm.StaleOwner || d.Code == fsm.TokenRetired || d.Code == fsm.TokenNotIssued)
}
