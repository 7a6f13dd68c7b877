package call

import (
	"net/http"
	"time"
)

// Timeouts and limits of the HTTP server. Uploads, long waits and streams change the
// deadlines of their own requests.
const (
	HeaderTimeout  = 5 * time.Second  // for the caller to send the headers
	RequestTimeout = 30 * time.Second // for the caller to send the whole request
	AnswerTimeout  = 60 * time.Second // for the node to answer and the caller to read it
	IdleTimeout    = 2 * time.Minute
	MaxHeaderBytes = 72 << 10 // a login token of 64 KiB, and the usual headers
	MaxStreams     = 100      // requests at once on a connection of HTTP/2. RFC 9113 advises against fewer
)

// How long the node waits for the cluster.
const (
	ProposeTimeout = 10 * time.Second // for a decision, without the time an acquire waits for its lock
	ReadTimeout    = 10 * time.Second // for a linearizable read
	ReadyTimeout   = 2 * time.Second  // to find out whether the node is ready
)

// ExtendAnswerTime moves the deadline of an answer that comes later than the server's own
// timeout allows.
func ExtendAnswerTime(w http.ResponseWriter, patience time.Duration) {
	if patience <= AnswerTimeout/2 {
		return
	}
	// It fails only in tests whose ResponseWriter has no deadlines.
	http.NewResponseController(w).SetWriteDeadline(time.Now().Add(patience + AnswerTimeout))
}
