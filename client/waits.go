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
	// preferParts asks a node to say after 5 s that an acquire still waits. Proxies take a long silence
	// for a failure of the node.
	preferParts = "respond-async, wait=5"
	// maxPart ends a try at a node that doesn't do that, because it is old or frozen. A new leader keeps
	// the place in the queue for 10 s, so the next try comes in time.
	maxPart = 7 * time.Second
)

// endsWait reports whether err is how an ordinary wait ends without the lock. Any other failure between
// two parts leaves open whether the acquire still waits.
func endsWait(err error) bool {
	code := CodeOf(err)
	return code == wire.CodeLockHeld || code == wire.CodeForbidden || code == wire.CodeUnauthenticated
}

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
