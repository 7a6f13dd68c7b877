package contract

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
)

// goAdapter connects the Go client to the cases. Its clock is that of a synctest bubble.
type goAdapter struct {
	t       *testing.T
	start   time.Time
	config  client.Config
	client  *client.Client
	network func(event) reply
	unknown *client.UnknownError // of the last call
	mu      sync.Mutex           // guards the calls of network
}

func newGoAdapter(t *testing.T) adapter {
	a := &goAdapter{t: t, start: time.Now()}
	a.config.Transport = a
	return a.run
}

func (a *goAdapter) run(o order, network func(event) reply) event {
	if a.network = network; o.Endpoints != nil {
		var err error
		a.config.Endpoints = o.Endpoints
		if a.client, err = client.New(a.config); err != nil {
			a.t.Fatal(err)
		}
		a.t.Cleanup(a.client.Close)
	}
	for range o.Watches {
		go a.client.Watch(a.t.Context(), "idle", 1)(func(*client.Event, error) bool { return false })
	}
	synctest.Wait()
	<-time.After(duration(o.IdleMs))
	err := a.call(o)
	a.mu.Lock()
	defer a.mu.Unlock()
	verdict := event{AtMs: a.now(), Outcome: "applied", Code: string(client.CodeOf(err))}
	if err != nil {
		verdict.Message = err.Error()
	}
	if _, lost := errors.AsType[*client.LeaseLostError](err); lost {
		verdict.Outcome = "lost"
		return verdict
	}
	problem, refused := errors.AsType[*client.Problem](err)
	if a.unknown, _ = errors.AsType[*client.UnknownError](err); a.unknown != nil {
		verdict.Outcome, verdict.RequestID = "unknown", a.unknown.RequestID
	} else if _, unavailable := errors.AsType[*client.UnavailableError](err); unavailable {
		verdict.Outcome, verdict.Code = "not_applied", ""
	} else if err != nil && (!refused || problem.Applied == nil) {
		verdict.Outcome = "not_applied"
	}
	return verdict
}

func (a *goAdapter) call(o order) (err error) {
	switch ctx := a.t.Context(); o.Call {
	case "get":
		_, err = a.client.Get(ctx, "k")
	case "stale":
		_, err = a.client.Get(ctx, "k", client.Stale())
	case "watch":
		for _, err = range a.client.Watch(ctx, "k", 1) {
			break
		}
	case "put":
		_, err = a.client.Put(ctx, "k", nil, client.RequestID(o.RequestID))
	case "resend":
		_, err = a.client.Put(ctx, "k", nil, a.unknown.Resend())
	case "txn":
		_, err = a.client.Txn(ctx, "k", []client.Op{client.DeleteOp("other", client.Exists())})
	case "lock":
		_, err = a.client.Lock(ctx, "k", client.LockOptions{TTL: time.Hour, Wait: duration(o.WaitMs)})
	case "hold":
		err = a.hold(ctx, duration(o.GraceMs))
	case "follow":
		err = a.follow(ctx, duration(o.ForMs))
	case "health":
		err = a.followWithHealth(ctx, o)
	case "register":
		err = a.register(duration(o.ForMs))
	case "keep":
		err = a.keep(ctx, duration(o.ForMs))
	default:
		a.t.Fatalf("there is no call %s", o.Call)
	}
	return err
}

func (a *goAdapter) hold(ctx context.Context, grace time.Duration) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	lease, err := a.client.Lock(ctx, "k", client.LockOptions{TTL: duration(holdTTLMs), Grace: grace})
	if err != nil {
		return err
	}
	<-time.After(duration(holdMs))
	return context.Cause(lease.Context())
}

func (a *goAdapter) follow(ctx context.Context, d time.Duration) error {
	options := client.ConfigOptions[map[string]any]{Layers: []string{"k/"}, Name: "adapter", OnError: func(error) {}}
	config, err := client.FollowConfig(ctx, a.client, options)
	if err != nil {
		return err
	}
	<-time.After(d)
	config.Close()
	return nil
}

func (a *goAdapter) followWithHealth(ctx context.Context, o order) error {
	type settings struct {
		A   int
		Bad bool
	}
	config, err := client.FollowConfig(ctx, a.client, client.ConfigOptions[settings]{
		Layers: []string{"k/"}, Name: "adapter", OnError: func(error) {},
		Health: a.checkHealth, HealthyWithin: duration(o.WithinMs),
		Check: func(s *settings) error {
			if s.Bad {
				return errors.New("bad")
			}
			return nil
		},
	})
	if err != nil {
		return err
	}
	if o.StoppingMs > 0 {
		<-time.After(duration(o.StoppingMs))
		config.Stopping()
	}
	<-time.After(duration(o.ForMs - o.StoppingMs))
	config.Close()
	return nil
}

// checkHealth ignores its context, like a function that hangs.
func (a *goAdapter) checkHealth(context.Context) error {
	got := a.ask(event{AtMs: a.now(), Check: true})
	<-time.After(duration(got.AfterMs))
	if got.Fault != "" {
		return errors.New(got.Body)
	}
	return nil
}

func (a *goAdapter) register(d time.Duration) error {
	registration, err := a.client.Register("k", nil, client.RegisterOptions{})
	if err != nil {
		return err
	}
	<-time.After(d)
	return registration.Close()
}

func (a *goAdapter) keep(ctx context.Context, d time.Duration) error {
	lease, err := a.client.Lock(ctx, "k", client.LockOptions{})
	if err != nil {
		return err
	}
	<-time.After(d)
	if lost := context.Cause(lease.Context()); lost != nil {
		return lost
	}
	return lease.Release(ctx)
}

// ask lets one try at a time talk to the network.
func (a *goAdapter) ask(e event) reply {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.network(e)
}

func (a *goAdapter) RoundTrip(r *http.Request) (*http.Response, error) {
	trace := httptrace.ContextClientTrace(r.Context())
	trace.GetConn(r.URL.Host)
	switch a.ask(event{AtMs: a.now(), Connect: "http://" + r.URL.Host}).Fault {
	case "down":
		return nil, errors.New("connection refused")
	case "untrusted":
		return nil, &tls.CertificateVerificationError{Err: errors.New("it has expired")}
	}
	trace.GotConn(httptrace.GotConnInfo{})
	sent, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	return a.exchange(r.Context(), event{Method: r.Method, URL: r.URL.String(), Body: string(sent)}, r.Header)
}

// exchange sends a request over the network, and waits for its response.
func (a *goAdapter) exchange(ctx context.Context, request event, header http.Header) (*http.Response, error) {
	request.AtMs, request.Headers = a.now(), map[string]string{}
	for name := range header {
		request.Headers[name] = header.Get(name)
	}
	got := a.ask(request)
	select {
	case <-time.After(duration(got.AfterMs)):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	var body io.Reader = strings.NewReader(got.Body)
	switch got.Fault {
	case "cut":
		return nil, io.ErrUnexpectedEOF
	case "half":
		body = io.MultiReader(body, iotest.ErrReader(io.ErrUnexpectedEOF))
	}
	response := &http.Response{StatusCode: got.Status, Header: http.Header{}, Body: io.NopCloser(body)}
	for name, value := range got.Headers {
		response.Header.Set(name, value)
	}
	return response, nil
}

func (a *goAdapter) now() float64 { return time.Since(a.start).Seconds() * 1000 }

func duration(ms float64) time.Duration { return time.Duration(ms * float64(time.Millisecond)) }
