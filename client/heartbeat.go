package client

import (
	"bufio"
	"fmt"
	"net/http"
	"strings"

	"github.com/fencekv/fencekv/client/internal/fault"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// preferHeartbeat asks a node for a sign of life every 10 s, so that no proxy gives up on it.
const preferHeartbeat = "heartbeat=10"

// mayBeSlow reports whether op is a restore or a change of the cluster. These can take minutes, and
// can't be done in parts like a wait.
func (op *Call) mayBeSlow() bool {
	return op.Method != http.MethodGet &&
		(op.Path == wire.RouteRestore || op.Path == wire.RouteFinalize || strings.HasPrefix(op.Path, wire.RouteCluster+"/"))
}

// skipHeartbeats returns the response that follows the heartbeats in the body of r, or r itself if
// the node has answered at once. The caller must still close the body of r.
func skipHeartbeats(r *http.Response) (*http.Response, error) {
	if r.StatusCode != http.StatusAccepted || r.Header.Get("Content-Type") != wire.TypeHTTP {
		return r, nil
	}
	body := bufio.NewReader(r.Body)
	for next, _ := body.Peek(1); string(next) == "\n"; next, _ = body.Peek(1) {
		_, _ = body.Discard(1) // it is in the buffer
	}
	final, err := http.ReadResponse(body, nil)
	if err != nil {
		return nil, &fault.Error{Err: fmt.Errorf("read response: %w", err), Sent: true}
	}
	return final, nil
}
