package serve

import (
	"context"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/httpapi/server"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// reportToSystemd tells systemd that the node has started. Then it feeds systemd's watchdog until the
// node stops. Without systemd it returns at once.
//
// Neither depends on a quorum. The first node of a cluster must be able to start alone, and a restart
// doesn't help a node that can't reach the others.
func reportToSystemd(node *cluster.Node, dir string, log hclog.Logger) {
	if os.Getenv("NOTIFY_SOCKET") == "" {
		return
	}
	notify := func(state string) {
		if _, err := daemon.SdNotify(false, state+"\nSTATUS="+describeRole(node.Status())); err != nil {
			log.Warn("can't notify systemd", "error", err)
		}
	}
	notify(daemon.SdNotifyReady)

	interval := 2 * time.Second
	if limit, err := daemon.SdWatchdogEnabled(false); err == nil && limit > 0 {
		interval = min(interval, limit/4)
	}
	for {
		select {
		case <-node.Done():
			return
		case <-time.After(interval):
			awaitAnswer(dir)
			notify(daemon.SdNotifyWatchdog)
		}
	}
}

// awaitAnswer sends a request to the node's admin socket, and blocks for as long as the node hangs.
// The node itself watches its disk and Raft's main loop.
//
// A refusal counts as an answer, and so does a failure to connect. The node may be overloaded or have no
// admin socket, and neither is a reason to kill it.
func awaitAnswer(dir string) {
	conn, err := server.DialAdmin(context.Background(), dir)
	if err != nil {
		return
	}
	defer conn.Close()
	fmt.Fprintf(conn, "GET %s HTTP/1.0\r\nHost: localhost\r\n\r\n", wire.RouteHealth)
	_, _ = io.Copy(io.Discard, conn)
}

// describeRole returns the line that systemctl status shows.
func describeRole(s cluster.Status) string {
	switch {
	case s.ClusterID == "":
		return "waiting for the other nodes"
	case s.Role == "forming":
		return "loading the store"
	case s.Leader.Name == "":
		return "no leader"
	case s.Leader.Name == s.Name:
		return "leader"
	case s.Role == "replica":
		return "replica of " + s.Leader.Name
	}
	return "follower of " + s.Leader.Name
}
