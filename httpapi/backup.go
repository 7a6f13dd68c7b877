package httpapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// backup sends the whole store, all at one revision.
func (h *Handler) backup(w http.ResponseWriter, c *call) error {
	if err := h.gate.StartBackup(); err != nil {
		return err
	}
	defer h.gate.EndBackup()
	state, _, err := h.states.read(w, c)
	if err != nil {
		return err
	}
	header := w.Header()
	header.Set("Content-Type", wire.TypeBytes)
	header.Set("Content-Disposition", fmt.Sprintf("attachment; filename=\"fencekv-%d.fksnap\"", state.Revision()))
	if c.Method == http.MethodHead {
		return nil
	}
	download := downloadWriter{w, http.NewResponseController(w)}
	_, err = cluster.WriteBackup(download, state)
	if err == nil {
		err = download.control.Flush()
	}
	if err != nil {
		// Part of the answer is sent. Closing the connection is the only way left to report
		// the failure.
		h.log.Debug("backup failed", "error", err)
		panic(http.ErrAbortHandler)
	}
	return nil
}

// restore replaces the store's contents with a backup. With ?dry-run it only says what that
// would change.
func (h *Handler) restore(w http.ResponseWriter, c *call) error {
	minEpoch, _, err := c.queryNumber("min-epoch")
	if err != nil {
		return err
	}
	dryRun, err := c.queryFlag("dry-run")
	if err != nil {
		return err
	}
	access, err := c.queryFlag("access")
	if err != nil {
		return err
	}
	request, err := c.request()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.Context(), restoreTimeout)
	defer cancel()
	extendAnswerTime(w, restoreTimeout)
	upload := &uploadReader{r: c.Body, control: http.NewResponseController(w), timeout: h.bodyTimeout}
	order := cluster.RestoreOrder{Request: request, MinEpoch: minEpoch, Access: access}
	if dryRun {
		changes, err := h.node.Forecast(ctx, upload, order)
		if err != nil {
			return h.restoreError(w, c.Request, upload, err)
		}
		if err := h.access.require(c); err != nil { // the upload may have taken long
			return err
		}
		w.Header()[wire.HeaderOutcome] = outcomes[wire.NotApplied]
		sendOK(w, &wire.Forecast{DryRun: true, Restoration: restoration(changes), Node: h.name})
		return nil
	}
	decision, err := h.node.Restore(ctx, upload, order)
	if err != nil {
		return h.restoreError(w, c.Request, upload, err)
	}
	return h.answers.sendDecision(w, c, &decision)
}

// restoreError returns what a failed restore means to the caller.
func (h *Handler) restoreError(w http.ResponseWriter, r *http.Request, upload *uploadReader, err error) error {
	if upload.err != nil {
		closeAfter(w, r)
		return invalid("body", "ended early or stopped for %s", h.bodyTimeout)
	}
	if _, ok := errors.AsType[*fsm.InvalidError](err); ok {
		return err
	}
	failed, ok := errors.AsType[*cluster.Error](err)
	if !ok {
		h.log.Error("restore failed", "error", err)
		return refuse(wire.CodeInternal)
	}
	if failed.Reason == cluster.LargeImage {
		closeAfter(w, r)
		p := clusterProblem(failed)
		p.facts.Limit, p.facts.Bound = "size", h.node.Settings().MaxSize
		return p
	}
	return err
}

// downloadWriter moves the deadline of an answer with each write. A backup may take long, but
// the caller must keep reading.
type downloadWriter struct {
	w       io.Writer
	control *http.ResponseController
}

// Write implements io.Writer.
func (d downloadWriter) Write(b []byte) (int, error) {
	d.control.SetWriteDeadline(time.Now().Add(answerTimeout))
	return d.w.Write(b)
}

// uploadReader moves the deadline of a request with each read. An upload may take long, but
// the caller must keep sending.
type uploadReader struct {
	r       io.Reader
	control *http.ResponseController
	timeout time.Duration
	end     time.Time // of the whole upload; zero for none
	err     error     // why the upload failed
}

// Read implements io.Reader.
func (u *uploadReader) Read(b []byte) (int, error) {
	deadline := time.Now().Add(u.timeout)
	if !u.end.IsZero() && u.end.Before(deadline) {
		deadline = u.end
	}
	u.control.SetReadDeadline(deadline)
	n, err := u.r.Read(b)
	if err != nil && !errors.Is(err, io.EOF) {
		u.err = err
	}
	return n, err
}

func restoration(r *fsm.Restoration) *wire.Restoration {
	if r == nil {
		return nil
	}
	w := wire.Restoration(*r)
	return &w
}
