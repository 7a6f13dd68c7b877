package cli

import (
	"context"
	"fmt"
	"net"
	"net/http"

	"github.com/fencekv/fencekv/httpapi/server"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// AdminTransport sends requests over the admin socket of the node with this data directory.
type AdminTransport string

// RoundTrip implements http.RoundTripper.
func (data AdminTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	transport := &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			conn, err := server.DialAdmin(ctx, string(data))
			if err != nil {
				err = fmt.Errorf("%w\nGive the data directory of a node that runs on this machine, as its user or as root", err)
			}
			return conn, err
		},
	}
	answer, err := transport.RoundTrip(r)
	if err == nil {
		answer.Header.Del(wire.HeaderLeader) // or the client would look for the leader on this machine
	}
	return answer, err
}
