package lookup

import (
	"cmp"
	"context"
	"net"
	"time"
)

// dialNextAfter is how long a connection may take before the next address is tried, too.
const dialNextAfter = 300 * time.Millisecond

// DialFunc is like net.Dialer.DialContext.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// DialFirst returns the first connection that one of hosts accepts. It begins with the first host, and
// adds the next one whenever one fails or is slow, for example because this network has no IPv6.
func DialFirst(ctx context.Context, dial DialFunc, network string, hosts []string, port string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	returned := make(chan struct{})
	defer close(returned)
	defer cancel()
	conns, errs := make(chan net.Conn), make(chan error, len(hosts))
	var firstErr error
	for started, failed := 0, 0; failed < len(hosts); {
		var slow <-chan time.Time
		if started < len(hosts) {
			address := net.JoinHostPort(hosts[started], port)
			started, slow = started+1, time.After(dialNextAfter)
			go func() {
				conn, err := dial(ctx, network, address)
				if err != nil {
					errs <- err
					return
				}
				select {
				case conns <- conn:
				case <-returned:
					conn.Close()
				}
			}()
		}
		select {
		case conn := <-conns:
			return conn, nil
		case err := <-errs:
			failed, firstErr = failed+1, cmp.Or(firstErr, err)
		case <-slow:
		}
	}
	return nil, firstErr
}
