package client

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	// preferParts asks a node to say after 20 s that an acquire still waits. Proxies take a long silence
	// for a failure of the node.
	preferParts = "respond-async, wait=20"
	// maxPart ends a try at a node that doesn't do that. The next try keeps the place in the queue, too.
	maxPart = 25 * time.Second
)

// splitWait lets an acquire that waits do so in parts. Each try asks only for the rest of the wait.
func (op *Call) splitWait(start time.Time) {
	if op.Wait == 0 || op.RequestID == "" || op.AtMostOnce || op.GetBody != nil || !strings.HasPrefix(op.Path, wire.RouteAcquire) {
		return
	}
	var fields map[string]json.RawMessage // unlike wire.Acquire, it keeps the fields of later releases
	if json.Unmarshal(op.Body, &fields) != nil {
		return
	}
	waitMs, err := strconv.ParseInt(string(fields["waitMs"]), 10, 64)
	if err != nil || waitMs <= 0 || waitMs > MaxWait.Milliseconds() {
		return
	}
	if op.Header = op.Header.Clone(); op.Header == nil {
		op.Header = http.Header{}
	}
	op.Header.Set(wire.HeaderPrefer, preferParts)
	op.inParts = true
	path := op.Path // a closure over op would move every call to the heap
	op.GetBody = func() (io.ReadCloser, int64, error) {
		fields["waitMs"] = strconv.AppendInt(nil, max(1, waitMs-time.Since(start).Milliseconds()), 10)
		next, err := newPost(path, fields)
		return io.NopCloser(bytes.NewReader(next.Body)), int64(len(next.Body)), err
	}
}
