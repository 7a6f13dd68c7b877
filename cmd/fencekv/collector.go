package main

import (
	"os"
	"runtime"
	"runtime/debug"
	"sync"
)

// briefCommands end so soon that a garbage collection would only cost time, see make bench NAME=commands.
var briefCommands = []string{"fencekv get", "fencekv put", "fencekv delete", "fencekv list"}

// collectAsUsual undoes postponeCollection. Tests that run commands in their own process call only this one.
var collectAsUsual = func() {}

// postponeCollection lets the heap grow to 32 MB before its first collection, unless GOGC is set. The start alone
// nearly fills the usual 4 MB, so this can't wait until the command is known.
func postponeCollection() {
	if os.Getenv("GOGC") != "" {
		return
	}
	usual := debug.SetGCPercent(800)
	collectAsUsual = sync.OnceFunc(func() { debug.SetGCPercent(usual) })
	runtime.AddCleanup(new([64]byte), func(undo func()) { undo() }, collectAsUsual)
}
