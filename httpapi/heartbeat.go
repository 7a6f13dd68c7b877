package httpapi

import (
	"bytes"
	"io"
	"maps"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// serveWithHeartbeat is serve for a request that may take minutes, such as a restore. Proxies take a long
// silence for a failure of the node. So if the answer is not ready in time, the caller gets 202 and then
// a newline in each interval. The real response follows in that body, with its status and headers.
//
// Interim responses would be simpler, but nginx takes them for the final one.
func (h *Handler) serveWithHeartbeat(w http.ResponseWriter, c *call.Call, e *endpoint, interval time.Duration) {
	upload := &countedBody{ReadCloser: c.Body, left: c.ContentLength}
	upload.complete.Store(c.ContentLength == 0)
	c.ReplaceBody(upload)
	slow := &heartbeatWriter{to: w, header: w.Header().Clone()}
	var beating sync.WaitGroup
	served := make(chan struct{})
	beating.Go(func() {
		for ticks := time.Tick(interval); ; {
			select {
			case <-served:
				return
			case <-ticks:
			}
			if upload.complete.Load() { // nginx stops sending a body when the answer begins
				slow.beat()
			}
		}
	})
	defer beating.Wait()
	defer close(served)
	h.serve(slow, c, e)
	slow.finish()
}

// heartbeatWriter passes an answer on if it begins before the first heartbeat. Otherwise it keeps it
// for finish.
type heartbeatWriter struct {
	to     http.ResponseWriter
	header http.Header // owned by the handler

	mu     sync.Mutex // guards the fields below, and writing to the caller
	beaten bool       // the caller has got 202
	status int        // of the handler; 0 until it answers
	body   bytes.Buffer
}

func (w *heartbeatWriter) beat() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.status != 0 {
		return
	}
	if !w.beaten {
		w.beaten = true
		header := w.to.Header()
		header[wire.HeaderOutcome] = call.Outcomes[wire.Unknown]
		header.Set("Content-Type", wire.TypeHTTP)
		header.Set("X-Accel-Buffering", "no") // nginx would collect the heartbeats
		w.to.WriteHeader(http.StatusAccepted)
	}
	io.WriteString(w.to, "\n")
	http.NewResponseController(w.to).Flush()
}

// finish sends the answer that was kept. Call it after the handler has returned.
func (w *heartbeatWriter) finish() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.beaten {
		final := http.Response{
			StatusCode: w.status, ProtoMajor: 1, ProtoMinor: 1, Header: w.header,
			ContentLength: int64(w.body.Len()), Body: io.NopCloser(&w.body),
		}
		final.Write(w.to)
	}
}

// Header implements http.ResponseWriter.
func (w *heartbeatWriter) Header() http.Header { return w.header }

// WriteHeader implements http.ResponseWriter.
func (w *heartbeatWriter) WriteHeader(status int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.status != 0 {
		return
	}
	if w.status = status; !w.beaten {
		clear(w.to.Header())
		maps.Copy(w.to.Header(), w.header)
		w.to.WriteHeader(status)
	}
}

// Write implements http.ResponseWriter.
func (w *heartbeatWriter) Write(b []byte) (int, error) {
	w.WriteHeader(http.StatusOK) // from here on, beat does nothing
	if w.beaten {
		return w.body.Write(b)
	}
	return w.to.Write(b)
}

// Unwrap lets the handler set deadlines, and flush after its WriteHeader.
func (w *heartbeatWriter) Unwrap() http.ResponseWriter { return w.to }

// countedBody notes when the body of a request has been read.
type countedBody struct {
	io.ReadCloser
	left     int64 // negative if the length is not known
	complete atomic.Bool
}

// Read implements io.Reader.
func (b *countedBody) Read(into []byte) (int, error) {
	n, err := b.ReadCloser.Read(into)
	if b.left -= int64(n); b.left == 0 || err != nil {
		b.complete.Store(true)
	}
	return n, err
}
