package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/access"
	"github.com/fencekv/fencekv/httpapi/internal/admit"
	"github.com/fencekv/fencekv/httpapi/internal/answer"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/internal/store"
	"github.com/fencekv/fencekv/httpapi/internal/view"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const restoreTimeout = 15 * time.Minute // including the upload

// Backups serves backups and restores.
type Backups struct {
	Node interface {
		Restore(ctx context.Context, image io.Reader, o cluster.RestoreOrder) (fsm.Decision, error)
		Forecast(ctx context.Context, image io.Reader, o cluster.RestoreOrder) (*fsm.Restoration, error)
		Settings() fsm.Settings
		BackupProtection() cluster.BackupProtection
		CheckDownload(ctx context.Context, state *fsm.State, disk string) error
	}
	Name    string // of the node
	Access  *access.Checker
	States  store.Reader
	Answers *answer.Sender
	Gate    *admit.Gate
	Log     hclog.Logger
}

// Backup sends the whole store, all at one revision.
func (h *Backups) Backup(w http.ResponseWriter, c *call.Call) error {
	if err := h.Gate.StartBackup(); err != nil {
		return err
	}
	defer h.Gate.EndBackup()
	state, _, err := h.States.Read(w, c)
	if err != nil {
		return err
	}
	if disk := c.Header.Get(wire.HeaderDisk); disk != "" {
		if err := h.Node.CheckDownload(c.Context(), state, disk); err != nil {
			return err
		}
	}
	download := downloadWriter{w, http.NewResponseController(w)}
	protection := h.Node.BackupProtection()
	header := w.Header()
	wantsPlain := c.Header.Get("Accept") == wire.TypeBytes // as fencekv backup, which verifies it and then encrypts it
	switch {
	case protection.KeyIsLost && !wantsPlain:
		return &problem.Problem{Code: wire.CodeClusterConflict, Detail: "this node has lost its key file together with its data, so perhaps " +
			"nobody could open the backup. Use fencekv backup with --recipient, or ask for a plain one with Accept: " + wire.TypeBytes}
	case protection.KeyIsLost:
		header.Set(wire.HeaderRecipients, wire.RecipientsLost)
	case len(protection.Recipients) > 0:
		header.Set(wire.HeaderRecipients, protection.PublicKeys())
	}
	if wantsPlain {
		protection.Recipients = nil
	}
	contentType, extension := wire.TypeBytes, "fksnap"
	if len(protection.Recipients) > 0 {
		contentType, extension = wire.TypeEncryptedBackup, "fksnap.age"
	}
	header.Set("Content-Type", contentType)
	header.Set("Content-Disposition", fmt.Sprintf("attachment; filename=\"fencekv-%d.%s\"", state.Revision(), extension))
	if c.Method == http.MethodHead {
		return nil
	}
	c.Reads.AddBackup(state)
	_, err = protection.Write(download, state)
	if err == nil {
		err = download.control.Flush()
	}
	if err != nil {
		// Part of the answer is sent. Closing the connection is the only way left to report
		// the failure.
		h.Log.Debug("backup failed", "error", err)
		panic(http.ErrAbortHandler)
	}
	return nil
}

// Restore replaces the store's contents with a backup. With ?dry-run it only says what that
// would change.
func (h *Backups) Restore(w http.ResponseWriter, c *call.Call) error {
	minEpoch, _, err := c.QueryNumber("min-epoch")
	if err != nil {
		return err
	}
	dryRun, err := c.QueryFlag("dry-run")
	if err != nil {
		return err
	}
	withAccess, err := c.QueryFlag("access")
	if err != nil {
		return err
	}
	request, err := c.StoreRequest()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.Context(), restoreTimeout)
	defer cancel()
	call.ExtendAnswerTime(w, restoreTimeout)
	upload := &call.UploadReader{From: c.Body, Control: http.NewResponseController(w), Timeout: c.BodyTimeout}
	order := cluster.RestoreOrder{
		Request: request, MinEpoch: minEpoch, Access: withAccess,
		AllowOpen: c.Prefers(wire.PreferAllowOpen), AllowPlainDisk: c.Prefers(wire.PreferAllowPlainDisk),
	}
	if dryRun {
		preview := &restorePreview{who: c.Who}
		order.Previewer = preview
		changes, err := h.Node.Forecast(ctx, upload, order)
		if err != nil {
			return h.restoreError(w, c.Request, upload, err)
		}
		if err := h.Access.Require(c); err != nil { // the upload may have taken long
			return err
		}
		w.Header()[wire.HeaderOutcome] = call.Outcomes[wire.NotApplied]
		call.SendOK(w, &wire.Forecast{DryRun: true, Restoration: view.Restoration(changes), Node: h.Name, Keys: preview.keys})
		return nil
	}
	return h.restore(ctx, w, c, upload, order)
}

// restore carries out order, and tells the audit log what that changes.
func (h *Backups) restore(ctx context.Context, w http.ResponseWriter, c *call.Call, upload *call.UploadReader, order cluster.RestoreOrder) error {
	var before *fsm.Access
	var revision uint64
	if order.Access && h.Answers.Audit.IsOn() {
		state := store.StateForAudit(ctx, h.States.Node)
		before, revision = fsm.AccessOf(state), state.Revision()
	}
	decision, err := h.Node.Restore(ctx, upload, order)
	if err != nil {
		err = h.restoreError(w, c.Request, upload, err)
	}
	h.Answers.Writes.Add(c, new(fsm.Restore), nil, &decision, err)
	if err != nil {
		return err
	}
	if before != nil && decision.Restored != nil {
		after := fsm.AccessOf(store.StateForAudit(ctx, h.States.Node))
		exact := decision.Restored.RevisionBefore == revision && after.AccessRevision() == decision.Revision
		c.AccessChange = &call.AccessChange{Before: before, After: after, Exact: exact}
	}
	return h.Answers.SendDecision(w, c, &decision)
}

// restoreError returns what a failed restore means to the caller.
func (h *Backups) restoreError(w http.ResponseWriter, r *http.Request, upload *call.UploadReader, err error) error {
	if upload.Err != nil {
		call.CloseAfter(w, r)
		return problem.Invalid("body", "ended early or stopped for %s", upload.Timeout)
	}
	if _, ok := errors.AsType[*fsm.InvalidError](err); ok {
		return err
	}
	failed, ok := errors.AsType[*cluster.Error](err)
	if !ok {
		h.Log.Error("restore failed", "error", err)
		return problem.New(wire.CodeInternal)
	}
	if failed.Reason == cluster.LargeImage {
		call.CloseAfter(w, r)
		p := problem.OfCluster(failed)
		p.Facts.Limit, p.Facts.Bound = fsm.LimitSize, h.Node.Settings().MaxSize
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
	d.control.SetWriteDeadline(time.Now().Add(call.AnswerTimeout))
	return d.w.Write(b)
}
