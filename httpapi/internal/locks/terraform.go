package locks

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/terraform"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// slowestTransfer is how many bytes of a Terraform state a caller must send or read in a second.
const slowestTransfer = 256 << 10

// TerraformCall is a request of the http backend of OpenTofu or Terraform. It is also the
// terraform.Store for that request.
type TerraformCall struct {
	*call.Call
	h       *Handlers
	w       http.ResponseWriter
	backend terraform.Backend
}

// GetTerraformState serves GET.
func (h *Handlers) GetTerraformState(w http.ResponseWriter, c *call.Call) error {
	return h.withTerraform(w, c, (*TerraformCall).Get)
}

// StoreTerraformState serves POST.
func (h *Handlers) StoreTerraformState(w http.ResponseWriter, c *call.Call) error {
	return h.withTerraform(w, c, (*TerraformCall).Post)
}

// DeleteTerraformState serves DELETE.
func (h *Handlers) DeleteTerraformState(w http.ResponseWriter, c *call.Call) error {
	return h.withTerraform(w, c, (*TerraformCall).Delete)
}

// LockTerraformState serves LOCK.
func (h *Handlers) LockTerraformState(w http.ResponseWriter, c *call.Call) error {
	return h.withTerraform(w, c, (*TerraformCall).Lock)
}

// UnlockTerraformState serves UNLOCK.
func (h *Handlers) UnlockTerraformState(w http.ResponseWriter, c *call.Call) error {
	return h.withTerraform(w, c, (*TerraformCall).Unlock)
}

// withTerraform serves a request about the Terraform state in the path.
func (h *Handlers) withTerraform(w http.ResponseWriter, c *call.Call, serve func(*TerraformCall) error) (err error) {
	t := &TerraformCall{Call: c, h: h, w: w}
	t.backend.Store = t
	if t.backend.Resource, err = terraform.Resource(c.Arg); err != nil {
		return err
	}
	if t.backend.Request, err = c.StoreRequest(); err != nil {
		return err
	}
	if len(t.backend.Request.Reason) > fsm.MaxReasonBytes {
		return problem.Invalid(wire.HeaderReason, "is longer than %d bytes", fsm.MaxReasonBytes)
	}
	return t.explain(serve(t))
}

// Get sends a version of the state, or the list of its versions.
func (t *TerraformCall) Get() error {
	history, err := t.QueryFlag("history")
	if err != nil {
		return err
	}
	number, err := t.queryVersion("version", "history")
	if err != nil {
		return err
	}
	if !history {
		return t.sendState(number)
	}
	versions, err := t.backend.History(t.Context())
	if err != nil {
		return err
	}
	call.SendOK(t.w, &wire.TerraformHistory{Name: t.Arg, Versions: versions})
	return nil
}

// sendState decompresses a version while it sends it. If that breaks off, the caller notices,
// because the body is shorter than its Content-Length.
func (t *TerraformCall) sendState(number uint64) error {
	var v wire.TerraformVersion
	contents, err := t.backend.Open(t.Context(), number, func(found wire.TerraformVersion) error {
		v = found
		return t.HoldAnswer(int(v.Size / 8)) // the parts are in the store anyway, so this mostly limits the work
	})
	if err != nil {
		return err
	}
	header := t.w.Header()
	header["Content-Type"] = call.TypeJSON
	header.Set("Content-Length", strconv.FormatInt(v.Size, 10))
	header.Set(wire.HeaderVersion, strconv.FormatUint(v.Version, 10))
	if t.Method == http.MethodHead {
		return nil
	}
	t.Reads.AddTree(t.backend.Resource)
	sender, piece := call.NewPieceSender(t.w), make([]byte, call.PieceSize)
	defer sender.End()
	for end := time.Now().Add(transferTime(v.Size)); err == nil && sender.Err == nil && time.Now().Before(end); {
		var n int
		n, err = io.ReadFull(contents, piece)
		sender.Write(piece[:n])
	}
	sender.Flush()
	return nil
}

// Post stores a new version, or returns to an earlier one.
func (t *TerraformCall) Post() error {
	number, err := t.queryVersion("rollback", "ID")
	switch {
	case err != nil:
		return err
	case number != 0:
		if err := t.ReadEmptyBody(t.w); err != nil {
			return err
		}
		return t.answer(t.backend.Rollback(t.Context(), number, t.Ticket.HoldBody))
	}
	if err := t.readState(); err != nil {
		return err
	}
	if !t.Query.Has("ID") {
		return &problem.Problem{
			Code:   wire.CodeTokenRequired,
			Detail: "a state can only be written under its lock. Use lock_address and unlock_address, and leave out -lock=false",
		}
	}
	return t.answer(t.backend.Write(t.Context(), t.Query.Get("ID"), t.Data))
}

// Delete deletes the state with all its versions.
func (t *TerraformCall) Delete() error {
	if err := t.ReadEmptyBody(t.w); err != nil {
		return err
	}
	return t.answer(t.backend.Delete(t.Context()))
}

// Lock locks the state, or answers with the holder's document.
func (t *TerraformCall) Lock() error {
	if err := t.readChecked(terraform.MaxDocumentBytes); err != nil {
		return err
	}
	result, err := t.backend.Lock(t.Context(), t.Data, t.h.TerraformTTL.Milliseconds())
	held, isHeld := errors.AsType[*terraform.HeldError](err)
	if !isHeld {
		return t.answer(result, err)
	}
	info, _ := wire.Lookup(wire.CodeLockHeld)
	t.h.Answers.Metrics.CountProblem(t.Request, problem.New(info.Code), info)
	t.w.Header()["Content-Type"] = call.TypeJSON
	t.w.Header()[wire.HeaderOutcome] = call.Outcomes[wire.Refused]
	t.w.WriteHeader(info.Status)
	if t.isFromTool() {
		held.Document = held.WithWarning(t.Data)
	}
	t.Reads.AddTree(t.backend.Resource) // the document is stored there
	call.SendBody(t.w, held.Document)
	return nil
}

// isFromTool reports whether the request has the headers of Terraform. It doesn't name itself, and
// OpenTofu sends the same ones. See httpapi/terraform/DESIGN.md.
func (t *TerraformCall) isFromTool() bool {
	return call.IsUnnamedGoProgram(t.Request) && t.Header.Get(wire.HeaderContentMD5) != ""
}

// Unlock ends the lock that the body names. Only with require-id=false does an empty body name the newest.
func (t *TerraformCall) Unlock() error {
	if err := t.readChecked(terraform.MaxDocumentBytes); err != nil {
		return err
	}
	requireID, err := t.QueryFlag("require-id")
	if err != nil {
		return err
	}
	requireID = requireID || !t.Query.Has("require-id")
	if requireID && len(t.Data) == 0 {
		return &problem.Problem{
			Code:   wire.CodeTokenRequired,
			Detail: "the request names no lock, so it could break that of any run. Use fencekv locks revoke, which shows the holder",
		}
	}
	return t.answer(t.backend.Unlock(t.Context(), t.Data))
}

// Read returns the newest state of the store, if the caller still has its rights there.
func (t *TerraformCall) Read(context.Context) (*fsm.State, error) {
	state, _, err := t.h.States.Read(t.w, t.Call)
	return state, err
}

// Propose has the store decide on one step, and logs the decision like that on any other request.
func (t *TerraformCall) Propose(ctx context.Context, command *fsm.Command) (fsm.Decision, error) {
	if command.Op.Kind() == fsm.KindRevoke {
		t.Traits |= call.Audited // a force-unlock, which proposes nothing else afterwards
	}
	d, err := t.h.Submitter.Decide(ctx, t.Call, command)
	if err != nil {
		return fsm.Decision{}, problem.WithOutcome(err)
	}
	t.h.Answers.ReportLateWrite(t.Call, &d)
	if d.Outcome != fsm.OutcomeRefused {
		t.h.Answers.Audit.AddDecision(t.Call, &d)
	}
	d.IssuedFor = "" // it may name a resource that the caller may not see
	t.w.Header().Set(wire.HeaderRevision, strconv.FormatUint(d.Revision, 10))
	return d, nil
}

// queryVersion returns the number of a version in a parameter, or 0 if there is none. It refuses a
// query that also has the other parameter.
func (t *TerraformCall) queryVersion(name, other string) (uint64, error) {
	number, given, err := t.QueryNumber(name)
	switch {
	case given && number == 0:
		return 0, problem.Invalid(name, "must be at least 1")
	case given && t.Query.Has(other):
		return 0, problem.Invalid(name, "contradicts %s. Send only one of them", other)
	}
	return number, err
}

// readState reads a body that may take minutes. A caller who stops sending is dropped earlier, because
// other runs may need the memory.
func (t *TerraformCall) readState() error {
	patience := transferTime(terraform.MaxStateBytes)
	if t.ContentLength >= 0 {
		patience = transferTime(min(t.ContentLength, terraform.MaxStateBytes))
	}
	call.ExtendAnswerTime(t.w, 2*patience)
	t.Body = io.NopCloser(&call.UploadReader{
		From: t.Body, Control: http.NewResponseController(t.w), Timeout: t.BodyTimeout, End: time.Now().Add(patience),
	})
	return t.readChecked(terraform.MaxStateBytes)
}

// readChecked reads a JSON body, and compares it with its Content-MD5 if it has one.
func (t *TerraformCall) readChecked(most int64) error {
	if err := call.CheckMediaType(t.Header, wire.TypeJSON); err != nil {
		return err
	}
	if err := t.ReadBody(t.w, most); err != nil {
		return err
	}
	sum := md5.Sum(t.Data)
	for _, sent := range t.Header.Values(wire.HeaderContentMD5) {
		if sent != base64.StdEncoding.EncodeToString(sum[:]) {
			return problem.Invalid(wire.HeaderContentMD5, "does not match the body")
		}
	}
	return nil
}

func (t *TerraformCall) answer(r terraform.Result, err error) error {
	if err != nil {
		return err
	}
	t.w.Header()[wire.HeaderOutcome] = call.Outcomes[wire.Applied]
	if !r.Changed {
		t.w.Header()[wire.HeaderOutcome] = call.Outcomes[wire.Replayed]
	}
	call.SendOK(t.w, &wire.TerraformChanged{Name: t.Arg, Changed: r.Changed, Version: r.Version, Token: r.Token})
	return nil
}

// terraformProblems explains the errors of package terraform. %q is the name of the state. Only a
// state that does not exist may get 404, because the tools then create all resources again.
var terraformProblems = []struct {
	err    error
	code   wire.Code
	detail string
}{
	{terraform.ErrUnfinished, wire.CodeOutcomeUnknown, "the request about the state %q may be partly done. Send it again"},
	{terraform.ErrTriedBefore, wire.CodeRequestExpired, "an earlier copy of this request may have changed the state %q. Check its history"},
	{terraform.ErrNoState, wire.CodeKeyNotFound, "there is no Terraform state %q. Use the name that follows /v1/terraform/ in the backend's address"},
	{terraform.ErrNoVersion, wire.CodeCompacted, "the store does not have this version of the state %q. List the versions with fencekv terraform history"},
	{terraform.ErrDamaged, wire.CodeInternal, "somebody has changed the keys of the state %q by hand. Use fencekv rollback on those keys, or delete the state"},
	{terraform.ErrBusy, wire.CodeOverloaded, "too many requests write the state %q at once"},
	{terraform.ErrWrongID, wire.CodeLockChanged, "the state %q is locked with another ID, and stays locked"},
	{terraform.ErrWiderLock, wire.CodeLockChanged, "the state %q stays locked, because another program has locked a prefix above it. List the locks with fencekv locks ls"},
	{terraform.ErrLockEnded, wire.CodeNotHolder, "the state %q was locked with this ID before, and that lock has ended"},
}

// explain returns the problem that an error of package terraform means to the caller.
func (t *TerraformCall) explain(err error) error {
	for _, p := range terraformProblems {
		if errors.Is(err, p.err) {
			unknown := p.code == wire.CodeOutcomeUnknown || p.code == wire.CodeRequestExpired
			return &problem.Problem{Code: p.code, Detail: fmt.Sprintf(p.detail, t.Arg), Unknown: unknown}
		}
	}
	if late, ok := errors.AsType[*terraform.LateError](err); ok {
		return t.lateStateProblem(late)
	}
	if refused, ok := errors.AsType[*terraform.RefusedError](err); ok {
		return t.h.Answers.Explain(&refused.Decision)
	}
	return err
}

// lateStateProblem explains why a run may not write. Its status is always 409.
func (t *TerraformCall) lateStateProblem(late *terraform.LateError) *problem.Problem {
	p := t.h.Answers.Explain(&late.Refusal)
	if p.Code != wire.CodeStaleOwner && p.Code != wire.CodeTokenRetired {
		p = &problem.Problem{Code: wire.CodeNotHolder, Detail: "the state has no lock with this ID. It has ended long ago, or never existed"}
	}
	if late.StoredAs != 0 {
		p.Detail += fmt.Sprintf(". This request had already stored version %d", late.StoredAs)
	}
	return p
}

func transferTime(bytes int64) time.Duration {
	return call.RequestTimeout + time.Duration(bytes)*time.Second/slowestTransfer
}
