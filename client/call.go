package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/cenkalti/backoff/v7"

	"github.com/fencekv/fencekv/client/internal/fault"
	"github.com/fencekv/fencekv/client/internal/nodes"
	"github.com/fencekv/fencekv/client/internal/traffic"
	"github.com/fencekv/fencekv/client/internal/ways"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
	"github.com/fencekv/fencekv/internal/calltrace"
	"github.com/fencekv/fencekv/internal/state/briefid"
	"github.com/fencekv/fencekv/internal/sys/randomid"
	"github.com/fencekv/fencekv/internal/text/jsonerror"
)

// Call describes one call of the HTTP API, for Client.Do. You only need it for routes without a
// method of their own, for example those for Terraform.
type Call struct {
	Method string // GET only reads; PUT, POST and DELETE change something
	Path   string // from the root, with escaped keys: wire.RouteRevoke + wire.KeyPath("app/report")
	Query  url.Values
	Header http.Header // the client adds the credential and the request ID
	Body   []byte
	// GetBody replaces Body for large uploads. It is called once for each try, and returns the body
	// and its length.
	GetBody func() (io.ReadCloser, int64, error)
	// Sink replaces Answer.Body for large downloads. It is called with the body of each successful
	// answer. An error from Sink ends the call, unless it was made with Retryable.
	Sink       func(io.Reader) error
	beforeSink func(http.Header) // may be nil
	// Endpoint sends the call only to this node. Default: the client chooses.
	Endpoint string

	// WithRequestID makes retries safe: the store runs the call at most once. A few routes do not
	// support request IDs and refuse them.
	WithRequestID bool
	// RequestID is the ID to use if WithRequestID is set. Default: a new one.
	RequestID string
	// RequestBase is the store revision you had seen when you first sent the call with RequestID.
	// Leave it nil if you don't know. New IDs get theirs automatically.
	RequestBase *uint64

	// AtMostOnce is for a change without a request ID. It stops the retries as soon as one try may
	// have taken effect.
	AtMostOnce bool
	// Wait is how long the server may take to answer because it waits for something, for example
	// for a lock. It extends Config.Timeout.
	Wait time.Duration
	// RetryDuringWait keeps retrying for all of Wait, even if no node answers. Without it the call
	// gives up when no node has received it for Config.Timeout.
	RetryDuringWait bool

	// traffic comes from the context in do. Whoever makes single tries sets it.
	traffic traffic.Kind
	// stay keeps the put of a report at a busy node; nil for other calls.
	stay *reportStay
	// unhurried spares the node the pings during a Wait. Its silence then shows only in other calls, or at the deadline.
	unhurried bool
	// reserved sends this try over the HTTP connections for renewals.
	reserved bool
	// hedged means that the call renews a Lease, see hedge.go.
	hedged bool
	// idSuffix ends each request ID that the client makes for the call, see calltrace.WithIDSuffix.
	idSuffix string
	// resent means that an earlier call with this RequestID may have taken effect.
	resent bool
	// store is the ID of the store that the revisions in the call come from; empty if it is not known.
	store string
	// first is where to send the first try. Default: as for all others.
	first nodes.Target
	// hasSpare means that another target is left if this try fails.
	hasSpare bool
	// scope is the key or resource under which the call can be sealed; empty if it can't.
	scope string
	// rest is set if the call is an acquire that waits, see splitWait.
	rest restOfWait
	// wantsJSON means that a success is incomplete unless its body is JSON.
	wantsJSON bool
	// wantsPage means that the call asks for a page in the compact form, see Answer.page.
	wantsPage bool
	// compact replaces Path, Query, Header and Body, see newCompact.
	compact *link.Call
	// loginToken replaces the credential, because the call is a login.
	loginToken string
	// afterRefusal means that this try follows one whose credential was refused.
	afterRefusal bool
	// deadline ends all tries. Zero means that only the time of one try is limited.
	deadline time.Time
}

// Answer is a node's complete answer to a Call.
type Answer struct {
	Status int
	Header http.Header
	Body   []byte
	Sent   time.Time // when the try that got this answer was sent, with its monotonic reading

	endpoint nodes.Target // that answered
	resent   bool         // an earlier try may have taken effect
	compact  *linkCall    // has a result, which replaces Status, Header and Body; may be nil
	page     *storePage   // replaces Body if the node has sent a page in the compact form
}

// header returns the header of a, which may be nil.
func (a *Answer) header() http.Header {
	if a == nil {
		return nil
	}
	return a.Header
}

// mutates reports whether the call can change something.
func (op *Call) mutates() bool {
	return op.Method != http.MethodGet && op.Method != http.MethodHead && !op.Query.Has("dry-run")
}

// Do makes a call of any route, with the same retries and errors as the methods for single routes.
// It returns the store's answer together with a refusal.
func (c *Client) Do(ctx context.Context, op Call) (*Answer, error) {
	if op.WithRequestID || op.RequestID != "" {
		op.scope, op.rest = op.readScope(), op.readWait()
	}
	return c.doTraced(ctx, op)
}

// doTraced is do for a call that the command line may want to see, see package calltrace.
func (c *Client) doTraced(ctx context.Context, op Call) (*Answer, error) {
	trace := calltrace.Of(ctx)
	if trace == nil {
		return c.do(ctx, op)
	}
	op.store = cmp.Or(op.store, trace.Store)
	a, err := c.do(ctx, op)
	trace.Write, trace.Header, trace.Body = op.Method != http.MethodGet, nil, nil
	if a != nil && a.compact == nil {
		trace.Header, trace.Body = a.Header, a.Body
	}
	return a, err
}

// do is Do for a call that states its scope and its wait.
func (c *Client) do(ctx context.Context, op Call) (*Answer, error) {
	start := time.Now()
	op.traffic = traffic.Of(ctx)
	op.deadline = earlier(start.Add(c.cfg.Timeout+op.Wait), op.deadline) // a context would need a timer
	if err := op.validate(); err != nil {
		return nil, fmt.Errorf("client: %w", err)
	}
	if c.needsTurn(&op) {
		if err := c.plain.Begin(ctx, op.deadline, func() int { return c.allowedCalls(ctx, &op) }); err != nil {
			return nil, op.finalError(c.nextEndpoint().URL, &fault.Error{Err: err}, true, op.resent)
		}
		defer c.plain.End()
	}
	if op.needsCensus(ctx) {
		if err := c.chooseCluster(ctx, &op); err != nil {
			return nil, err
		}
	}
	state := retryState{newID: op.WithRequestID && op.RequestID == "", inDoubt: op.resent}
	if err := c.assignRequestID(ctx, &op); err != nil {
		return nil, err
	}
	if op.store == "" && op.Query.Has("revision") {
		op.store = c.latestStore()
	}
	op.splitWait(time.Now())
	return c.repeat(ctx, &op, state, start)
}

// repeat makes the tries of a call that began at start. retryState.next decides what follows each.
func (c *Client) repeat(ctx context.Context, op *Call, s retryState, start time.Time) (*Answer, error) {
	patience := c.cfg.Timeout // without a try that a node has received
	if op.RetryDuringWait {
		patience += op.Wait
	}
	var beforeLate tryResult // the last failure before a round that began too late to expect a response
	for tries, received := 1, start; ; tries++ {
		var endpoint nodes.Target
		if endpoint, op.hasSpare = c.nodes.Next(op.routing(), s.tried); tries == 1 {
			endpoint = cmp.Or(op.first, endpoint)
		}
		a, err := c.try(ctx, op, endpoint)
		if err == nil && !(op.inParts() && a.Status == http.StatusAccepted) {
			a.resent = s.inDoubt
			return a, nil
		}
		if c.plain != nil && isBusy(err) {
			c.plain.NoteBusy()
		}
		result := c.resultOf(endpoint, a, err)
		if err != nil && a != nil && a.Status/100 == 2 && !result.rules.Has(wire.TryLater) {
			return a, err // the call succeeded, but Sink failed
		}
		if err == nil || wasReceived(err) {
			received = time.Now()
		}
		stay := op.stay.after(ctx, endpoint, err)
		if result.rules.Has(wire.TryLater|wire.TryElsewhere) && !s.excuses(err) && stay <= 0 {
			c.nodes.SwitchFrom(endpoint, err) // also for the next call, if this one ends here
		}
		var d decision
		endsRound := stay > 0 || c.nodes.IsLast(op.routing(), s.tried, endpoint)
		s, d = s.next(op, result, endsRound, 0.5+rand.Float64())
		if stay > 0 {
			d.pause = min(d.pause, stay)
		}
		switch last := d.cause; {
		case err == nil:
			continue
		case d.step == stepRestart:
			op.restart(a, err)
			continue
		case d.step == stepSeal:
			return a, op.finalError(endpoint.URL, err, false, !c.sealRefused(ctx, op, op.scope))
		case d.step == stepFail:
			return last.answer, op.finalError(last.endpoint.URL, last.err, false, s.inDoubt)
		case s.inDoubt && op.AtMostOnce || ctx.Err() != nil:
		case !time.Now().Before(op.deadline):
			if !s.inDoubt && beforeLate.err != nil {
				result = s.explain(beforeLate)
			}
		case d.pause == 0:
			continue
		case c.pause(ctx, op, earlier(received.Add(patience), op.deadline), d.pause):
			if time.Until(op.deadline) < minContact {
				beforeLate = result
			}
			continue
		case !s.inDoubt:
			result = s.explain(result)
		}
		return result.answer, op.finalError(result.endpoint.URL, result.err, true, s.inDoubt)
	}
}

// pause is sleep between two rounds of op. While all targets are silent, a patient call waits for the backoff instead.
func (c *Client) pause(ctx context.Context, op *Call, until time.Time, usual time.Duration) bool {
	if op.traffic != traffic.Patient || !c.nodes.Backoff.AllSilent() {
		return sleep(ctx, until, usual)
	}
	ctx, cancel := context.WithDeadline(ctx, until)
	defer cancel()
	c.nodes.Backoff.Wait(ctx, usual)
	return ctx.Err() == nil
}

// needsTurn reports whether op is limited by c.plain. Renewals and releases are not, nor are calls that may take
// long, because they would keep the others waiting.
func (c *Client) needsTurn(op *Call) bool {
	return c.plain != nil && op.compact != nil && op.compact.Op != link.Renew && op.compact.Op != link.Release
}

// allowedCalls asks a node how many requests the client's principal may have at once. It returns 0 for the
// default, or if it gets no answer in a quarter of the time that op has left.
func (c *Client) allowedCalls(ctx context.Context, op *Call) int {
	me, err := send[wire.Caller](ctx, c, Call{
		Method: http.MethodGet, Path: wire.RouteWhoami, deadline: time.Now().Add(time.Until(op.deadline) / 4), stay: op.stay,
	})
	switch {
	case err != nil:
		return 0
	case !me.AccessControl:
		return ways.MaxIdleConnections
	}
	return int(min(me.Limits.InFlight, ways.MaxIdleConnections))
}

// validate finds mistakes that would make sending fail. If they were found later, the failure would
// look like a lost connection, and the outcome would seem unknown.
func (op *Call) validate() error {
	if op.RequestID != "" {
		if id, err := wire.ParseRequestID(wire.FormatRequestID(op.RequestID)); err != nil || id != op.RequestID {
			return fmt.Errorf("request ID %q %w", op.RequestID, wire.ErrRequestID)
		}
	}
	header := op.Header
	if c := op.compact; c != nil && (hasControl(c.Reason) || hasControl(c.ContentType)) {
		header = c.Header()
	}
	for name, values := range header {
		for _, value := range values {
			if hasControl(value) {
				return fmt.Errorf("header %s has a control character", name)
			}
		}
	}
	return nil
}

func hasControl(text string) bool {
	return strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r == 0x7f })
}

// earlier returns t, or limit if that is earlier and not zero.
func earlier(t, limit time.Time) time.Time {
	if !limit.IsZero() && limit.Before(t) {
		return limit
	}
	return t
}

// finalError returns what the caller gets after the last try, which went to endpoint and failed
// with err.
func (op *Call) finalError(endpoint string, err error, retry, mayHaveApplied bool) error {
	_, unanswered := errors.AsType[*fault.Error](err)
	switch {
	case !retry && !unanswered && (!mayHaveApplied || coversEarlierTries(err, op.RequestID)):
		return err // a refusal, or an error before sending
	case mayHaveApplied:
		return &UnknownError{RequestID: op.RequestID, RequestBase: op.RequestBase, Scope: op.scope, Endpoint: endpoint, Err: err, store: op.store}
	}
	return &UnavailableError{Endpoint: endpoint, Err: err}
}

// newBackoff returns random pauses between tries that grow from first to most.
func newBackoff(first, most time.Duration) *backoff.ExponentialBackOff {
	pause := &backoff.ExponentialBackOff{
		InitialInterval: first, MaxInterval: most, Multiplier: 1.6, RandomizationFactor: 0.5,
	}
	pause.Reset()
	return pause
}

// sleep waits for d and returns true. If until or the context's deadline comes first, there is no
// time for another try, and it returns false at once.
func sleep(ctx context.Context, until time.Time, d time.Duration) bool {
	deadline, ok := ctx.Deadline()
	if end := time.Now().Add(d); end.After(until) || ok && end.After(deadline) {
		return false
	}
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// retryAfter returns how long the node asked the client to wait, but at most a minute.
func retryAfter(a *Answer) time.Duration {
	if a == nil {
		return 0
	}
	seconds, err := strconv.Atoi(a.Header.Get("Retry-After"))
	if err != nil || seconds < 0 {
		return 0
	}
	return time.Duration(min(seconds, 60)) * time.Second
}

// NewRequestID returns a new random request ID. Use it with RequestID if you want to store the ID
// before you send the call.
func NewRequestID() string { return randomid.New() }

// newBriefID returns a request ID that the store may forget early if its principal writes fast.
func newBriefID() string { return briefid.From(randomid.New()) }

// newRequestID returns an ID for op, which must get a base too. It is brief only if all tries end before the
// store may forget it.
func (op *Call) newRequestID() string {
	oneEntry := op.compact != nil || op.Path == wire.RouteTxn
	newID := newBriefID
	if !oneEntry || op.Wait > 0 || time.Until(op.deadline) > DefaultTimeout {
		newID = NewRequestID
	}
	id := newID()
	return id[:len(id)-len(op.idSuffix)] + op.idSuffix
}

// assignRequestID gives op a new request ID and its Request-Base if it needs them. It changes
// nothing if the caller chose the ID: that request may have been sent before, and only the caller
// can know its base.
func (c *Client) assignRequestID(ctx context.Context, op *Call) error {
	if !op.WithRequestID || op.RequestID != "" {
		return nil
	}
	seen, err := c.newRequestBase(ctx, op)
	if err != nil {
		return err
	}
	op.idSuffix = calltrace.IDSuffixOf(ctx)
	op.RequestID, op.RequestBase, op.store = op.newRequestID(), new(seen.revision), seen.store
	return nil
}

// doJSON makes a call and decodes its JSON answer.
func doJSON[T any](ctx context.Context, c *Client, op Call) (*T, *Answer, error) {
	op.wantsJSON = true
	a, err := c.doTraced(ctx, op)
	if err != nil {
		return nil, a, err
	}
	body, err := decodeAnswer[T](a)
	return body, a, err
}

// send is doJSON for callers that need only the body.
func send[T any](ctx context.Context, c *Client, op Call) (*T, error) {
	body, _, err := doJSON[T](ctx, c, op)
	return body, err
}

func get[T any](ctx context.Context, c *Client, path string, query url.Values) (*T, error) {
	return send[T](ctx, c, Call{Method: http.MethodGet, Path: path, Query: query})
}

// post sends op with body as JSON.
func post[T any](ctx context.Context, c *Client, op Call, body any) (*T, error) {
	encoded, err := newPost(op.Path, body)
	if err != nil {
		return nil, err
	}
	op.Method, op.Header, op.Body = encoded.Method, encoded.Header, encoded.Body
	return send[T](ctx, c, op)
}

func decodeAnswer[T any](a *Answer) (*T, error) {
	body := new(T)
	if a.compact != nil {
		decodeResult(a, body)
		return body, nil
	}
	if err := jsonerror.Unmarshal(a.Body, body); err != nil {
		return nil, fmt.Errorf("read response: %w", err)
	}
	return body, nil
}

// newPost returns a POST call with a JSON body.
func newPost(path string, body any) (Call, error) {
	var data bytes.Buffer
	if err := newEncoder(&data).Encode(body); err != nil {
		return Call{}, fmt.Errorf("encode request: %w", err)
	}
	header := http.Header{}
	header.Set("Content-Type", wire.TypeJSON)
	return Call{Method: http.MethodPost, Path: path, Header: header, Body: data.Bytes()}, nil
}

// newEncoder returns a JSON encoder that does not escape HTML. The escapes would make a value up to
// six times as long.
func newEncoder(to io.Writer) *json.Encoder {
	e := json.NewEncoder(to)
	e.SetEscapeHTML(false)
	return e
}
