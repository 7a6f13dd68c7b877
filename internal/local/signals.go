package local

import (
	"os"
	"os/signal"
	"syscall"
)

// PassOnDefaultSignals lets children get SIGHUP and SIGINT, even if this process was started with nohup or &
// and so ignores them. It catches them instead, which children don't inherit.
func PassOnDefaultSignals() {
	for _, s := range []os.Signal{syscall.SIGHUP, syscall.SIGINT} {
		if signal.Ignored(s) {
			signal.Notify(make(chan os.Signal, 1), s)
		}
	}
}
