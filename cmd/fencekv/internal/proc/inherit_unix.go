//go:build unix

package proc

import (
	"fmt"
	"os"
	"os/signal"
	"sync"
	"syscall"
)

// A command inherits what it would inherit without fencekv. Descriptors, limits, the umask and the
// directory pass through by themselves. An ignored signal does not, once fencekv has caught it.

// ignoredAtStart returns the signals that the caller of this process has set to be ignored. Main
// calls it before any signal is caught.
//
// It can only know those below. The Go runtime takes over all others before main, such as SIGQUIT and
// SIGPIPE, and does not tell what they were. Reading them earlier takes cgo, and reading the runtime's
// private copy would depend on the version of Go.
var ignoredAtStart = sync.OnceValue(func() (ignored []syscall.Signal) {
	self, _ := readProcess(os.Getpid())
	for _, s := range []syscall.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGCONT, syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU} {
		if signal.Ignored(s) || self.ignores(s) {
			ignored = append(ignored, s)
		}
	}
	return ignored
})

// ignore makes the next program that this process starts ignore signals.
func ignore(signals []syscall.Signal) {
	for _, s := range signals {
		signal.Ignore(s)
	}
}

// Replace makes this process the command. It only returns if the command can't be started.
func Replace(path string, argv, env []string) error {
	if hasAdopted.Load() {
		adoptOrphans(false) // the command would inherit that, and collect zombies
	}
	ignore(ignoredAtStart())
	return fmt.Errorf("start command: %s: %w", path, syscall.Exec(path, argv, env))
}
