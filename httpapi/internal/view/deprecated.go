package view

//lint:file-ignore SA1019 This file serves the deprecated names, for programs of release 0.1.0.

import (
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// AddDeprecatedToLock sets the deprecated field of a lock.
func AddDeprecatedToLock(lock *wire.Lock) { lock.Issuer = "internal" }

// AddDeprecatedToStatus sets the deprecated field of a status.
func AddDeprecatedToStatus(status *wire.Status) { status.LogStore = "wal" }

// AddDeprecatedToDecisions sets the deprecated field of a page.
func AddDeprecatedToDecisions(page *wire.Decisions, state *fsm.State) {
	for oldest := range state.Events(0) {
		page.Oldest = oldest.Seq
		break
	}
}
