package fleet

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"sync/atomic"

	"github.com/prometheus/procfs"
)

type dialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// dialCounter counts for all dialers of a process.
type dialCounter struct{ dials, connections atomic.Int64 }

// from returns a dialer that calls from source, or from the usual address if that is nil.
func (c *dialCounter) from(source net.IP) dialFunc {
	var dialer net.Dialer
	if source != nil {
		dialer.LocalAddr = &net.TCPAddr{IP: source}
	}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		c.dials.Add(1)
		conn, err := dialer.DialContext(ctx, network, address)
		if err == nil {
			c.connections.Add(1)
		}
		return conn, err
	}
}

// machineDials counts for the whole machine, because the kernel has no counters for a process.
func machineDials() (dials, connections int64, err error) {
	self, err := procfs.Self()
	if err != nil {
		return 0, 0, err
	}
	counters, err := self.Snmp()
	if err != nil {
		return 0, 0, err
	}
	dials = int64(*counters.ActiveOpens)
	return dials, dials - int64(*counters.AttemptFails), nil
}

// socketsOf counts the open sockets of a process. One that has ended has none.
func socketsOf(pid int) (count int) {
	dir := fmt.Sprintf("/proc/%d/fd/", pid)
	files, _ := os.ReadDir(dir)
	for _, file := range files {
		target, _ := os.Readlink(dir + file.Name())
		if strings.HasPrefix(target, "socket:") {
			count++
		}
	}
	return count
}
