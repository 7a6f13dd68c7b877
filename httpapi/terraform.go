package httpapi

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/terraform"
)

// slowestTransfer is how many bytes of a Terraform state a caller must send or read in a second.
const slowestTransfer = 256 << 10

// terraformCall is a request of the http backend of OpenTofu or Terraform. It is also the
// terraform.Store for that request.
type terraformCall struct {
	*call
	h       *Handler
	w       http.ResponseWriter
	backend terraform.Backend
}

// withTerraform returns the handler for a request about the Terraform state in the path.
func (h *Handler) withTerraform(serve func(*terraformCall) error) handler {
	return func(w http.ResponseWriter, c *call) (err error) {
		t := &terraformCall{call: c, h: h, w: w}
		t.backend.Store = t
		if t.backend.Resource, err = terraform.Resource(c.arg); err != nil {
			return err
		}
		if t.backend.Request, err = c.request(); err != nil {
			return err
		}
		if len(t.backend.Request.Reason) > fsm.MaxReasonBytes {
			return invalid(wire.HeaderReason, "is longer than %d bytes", fsm.MaxReasonBytes)
		}
		return t.explain(serve(t))
	}
}

func (t *terraformCall) get() error {
	history, err := t.queryFlag("history")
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
	sendOK(t.w, &wire.TerraformHistory{Name: t.arg, Versions: versions})
	return nil
}

// sendState decompresses a version while it sends it. If that breaks off, the caller notices,
// because the body is shorter than its Content-Length.
func (t *terraformCall) sendState(number uint64) error {
	var v wire.TerraformVersion
	contents, err := t.backend.Open(t.Context(), number, func(found wire.TerraformVersion) error {
		v = found
		return t.holdAnswer(int(v.Size / 8)) // the parts are in the store anyway, so this mostly limits the work
	})
	if err != nil {
		return err
	}
	header := t.w.Header()
	header["Content-Type"] = typeJSON
	header.Set("Content-Length", strconv.FormatInt(v.Size, 10))
	header.Set(wire.HeaderVersion, strconv.FormatUint(v.Version, 10))
	if t.Method == http.MethodHead {
		return nil
	}
	sender, piece := newPieceSender(t.w), make([]byte, pieceSize)
	defer sender.end()
	for end := time.Now().Add(transferTime(v.Size)); err == nil && sender.err == nil && time.Now().Before(end); {
		var n int
		n, err = io.ReadFull(contents, piece)
		sender.write(piece[:n])
	}
	sender.flush()
	return nil
}

func (t *terraformCall) post() error {
	number, err := t.queryVersion("rollback", "ID")
	switch {
	case err != nil:
		return err
	case number != 0:
		if err := t.readEmptyBody(t.w); err != nil {
			return err
		}
		return t.answer(t.backend.Rollback(t.Context(), number))
	}
	if err := t.readState(); err != nil {
		return err
	}
	if !t.query.Has("ID") {
		return &problem{
			code:   wire.CodeTokenRequired,
			detail: "a state can only be written under its lock. Use lock_address and unlock_address, and leave out -lock=false",
		}
	}
	return t.answer(t.backend.Write(t.Context(), t.query.Get("ID"), t.body))
}

func (t *terraformCall) delete() error {
	if err := t.readEmptyBody(t.w); err != nil {
		return err
	}
	return t.answer(t.backend.Delete(t.Context()))
}

func (t *terraformCall) lock() error {
	if err := t.readChecked(terraform.MaxDocumentBytes); err != nil {
		return err
	}
	result, err := t.backend.Lock(t.Context(), t.body, t.h.terraformTTL.Milliseconds())
	held, isHeld := errors.AsType[*terraform.HeldError](err)
	if !isHeld {
		return t.answer(result, err)
	}
	info, _ := wire.Lookup(wire.CodeLockHeld)
	t.h.metrics.countProblem(t.Request, refuse(info.Code), info)
	t.w.Header()["Content-Type"] = typeJSON
	t.w.Header()[wire.HeaderOutcome] = outcomes[wire.Refused]
	t.w.WriteHeader(info.Status)
	sendBody(t.w, held.WithWarning(t.body))
	return nil
}

func (t *terraformCall) unlock() error {
	if err := t.readChecked(terraform.MaxDocumentBytes); err != nil {
		return err
	}
	requireID, err := t.queryFlag("require-id")
	if err != nil {
		return err
	}
	if requireID && len(t.body) == 0 {
		return &problem{
			code:   wire.CodeTokenRequired,
			detail: "the request names no lock, so it could break that of any run. Use fencekv locks revoke, which shows the holder",
		}
	}
	return t.answer(t.backend.Unlock(t.Context(), t.body))
}

// obeysBlindly reports whether r comes from a tool that would replace its own backoff with a
// Retry-After in a response with this status. It has only a few tries, so that would shorten its
// patience from minutes to seconds.
func obeysBlindly(r *http.Request, status int) bool {
	retried := status == http.StatusServiceUnavailable || status == http.StatusTooManyRequests
	return retried && strings.HasPrefix(r.URL.Path, wire.RouteTerraform)
}

// Read returns the newest state of the store, if the caller still has its rights there.
func (t *terraformCall) Read(context.Context) (*fsm.State, error) {
	state, _, err := t.h.states.read(t.w, t.call)
	return state, err
}

// Propose has the store decide on one step, and logs the decision like that on any other request.
func (t *terraformCall) Propose(ctx context.Context, command *fsm.Command) (fsm.Decision, error) {
	if command.Op.Kind() == fsm.KindRevoke {
		t.needs = fsm.Needs(command.Op) // so the audit log gets an unknown outcome too
	}
	d, err := t.h.schemas.Propose(ctx, t.h.node, proposeTimeout, command)
	if err != nil {
		return fsm.Decision{}, withOutcome(err)
	}
	logLateWrite(t.h.log, t.call, &d)
	if d.Outcome != fsm.OutcomeRefused {
		t.h.answers.audit.addDecision(t.call, &d)
	}
	d.IssuedFor = "" // it may name a resource that the caller may not see
	t.w.Header().Set(wire.HeaderRevision, strconv.FormatUint(d.Revision, 10))
	return d, nil
}

// queryVersion returns the number of a version in a parameter, or 0 if there is none. It refuses a
// query that also has the other parameter.
func (t *terraformCall) queryVersion(name, other string) (uint64, error) {
	number, given, err := t.queryNumber(name)
	switch {
	case given && number == 0:
		return 0, invalid(name, "must be at least 1")
	case given && t.query.Has(other):
		return 0, invalid(name, "contradicts %s. Send only one of them", other)
	}
	return number, err
}

// readState reads a body that may take minutes. A caller who stops sending is dropped earlier, because
// other runs may need the memory.
func (t *terraformCall) readState() error {
	patience := transferTime(terraform.MaxStateBytes)
	if t.ContentLength >= 0 {
		patience = transferTime(min(t.ContentLength, terraform.MaxStateBytes))
	}
	extendAnswerTime(t.w, 2*patience)
	t.Body = io.NopCloser(&uploadReader{
		r: t.Body, control: http.NewResponseController(t.w), timeout: t.bodyTimeout, end: time.Now().Add(patience),
	})
	return t.readChecked(terraform.MaxStateBytes)
}

// readChecked reads a JSON body, and compares it with its Content-MD5 if it has one.
func (t *terraformCall) readChecked(most int64) error {
	if err := checkMediaType(t.Header, wire.TypeJSON); err != nil {
		return err
	}
	if err := t.readBody(t.w, most); err != nil {
		return err
	}
	sum := md5.Sum(t.body)
	for _, sent := range t.Header.Values(wire.HeaderContentMD5) {
		if sent != base64.StdEncoding.EncodeToString(sum[:]) {
			return invalid(wire.HeaderContentMD5, "does not match the body")
		}
	}
	return nil
}

func (t *terraformCall) answer(r terraform.Result, err error) error {
	if err != nil {
		return err
	}
	t.w.Header()[wire.HeaderOutcome] = outcomes[wire.Applied]
	if !r.Changed {
		t.w.Header()[wire.HeaderOutcome] = outcomes[wire.Replayed]
	}
	sendOK(t.w, &wire.TerraformChanged{Name: t.arg, Changed: r.Changed, Version: r.Version, Token: r.Token})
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
func (t *terraformCall) explain(err error) error {
	for _, p := range terraformProblems {
		if errors.Is(err, p.err) {
			unknown := p.code == wire.CodeOutcomeUnknown || p.code == wire.CodeRequestExpired
			return &problem{code: p.code, detail: fmt.Sprintf(p.detail, t.arg), unknown: unknown}
		}
	}
	if late, ok := errors.AsType[*terraform.LateError](err); ok {
		return lateStateProblem(late)
	}
	if refused, ok := errors.AsType[*terraform.RefusedError](err); ok {
		return refusalProblem(&refused.Decision)
	}
	return err
}

// lateStateProblem explains why a run may not write. Its status is always 409.
func lateStateProblem(late *terraform.LateError) *problem {
	p := refusalProblem(&late.Refusal)
	if p.code != wire.CodeStaleOwner && p.code != wire.CodeTokenRetired {
		p = &problem{code: wire.CodeNotHolder, detail: "the state has no lock with this ID. It has ended long ago, or never existed"}
	}
	if late.StoredAs != 0 {
		p.detail += fmt.Sprintf(". This request had already stored version %d", late.StoredAs)
	}
	return p
}

func transferTime(bytes int64) time.Duration {
	return requestTimeout + time.Duration(bytes)*time.Second/slowestTransfer
}
