package client

import (
	"bytes"
	"io"
	"net/http"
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

// restOfWait returns the body of an acquire that has already waited for some time.
type restOfWait func(waitedMs int64) any

func (op *Call) inParts() bool { return op.rest != nil }

// splitWait lets an acquire that waits do so in parts. Each try asks only for the rest of the wait.
func (op *Call) splitWait(start time.Time) {
	if !op.inParts() {
		return
	}
	if op.Header = op.Header.Clone(); op.Header == nil {
		op.Header = http.Header{}
	}
	op.Header.Set(wire.HeaderPrefer, strings.Join(append([]string{preferParts}, op.Header.Values(wire.HeaderPrefer)...), ", "))
	path, rest := op.Path, op.rest // a closure over op would move every call to the heap
	op.GetBody = func() (io.ReadCloser, int64, error) {
		next, err := newPost(path, rest(time.Since(start).Milliseconds()))
		return io.NopCloser(bytes.NewReader(next.Body)), int64(len(next.Body)), err
	}
}
