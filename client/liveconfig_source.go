package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"time"

	"github.com/cenkalti/backoff/v7"

	"github.com/fencekv/fencekv/client/internal/rawjson"
	"github.com/fencekv/fencekv/client/internal/traffic"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// configSource asks the nodes for the document that a consumer may run. Its methods return a nil answer if
// nothing has changed, and each error is a CutOffError or that of the context.
type configSource struct {
	client *Client
	query  url.Values
	etag   string        // of the last answer
	last   *configAnswer // has only the newest origins; may be nil
	heard  time.Time
	cutOff bool
	pause  *backoff.ExponentialBackOff
}

// configAnswer has a document, or else the verdict why the layers form none.
type configAnswer struct {
	wire.Config
	RawOrigins json.RawMessage `json:"origins"` // hides Config.Origins from the decoder
	verdict    error
}

func newConfigSource(c *Client, layers, optional []string, consumer string) *configSource {
	return &configSource{
		client: c, query: url.Values{"layer": layers, "optional": optional, "consumer": {consumer}, "origins": {"true"}},
		heard: time.Now(), pause: newBackoff(100*time.Millisecond, 5*time.Second),
	}
}

// read makes an ordinary call, which doesn't wait for a change.
func (s *configSource) read(ctx context.Context) (*configAnswer, error) {
	answer, err := s.interpret(s.client.do(ctx, s.newCall()))
	s.cutOff = err != nil
	return answer, err
}

// next waits for a change, usually up to wait.
func (s *configSource) next(ctx context.Context, wait time.Duration) (*configAnswer, error) {
	if !s.cutOff {
		began := time.Now()
		answer, err := s.poll(ctx, wait)
		if answer != nil || err == nil && time.Since(began) > wait/2 {
			s.pause.Reset()
			return answer, nil
		}
	}
	s.client.nodes.Backoff.Wait(ctx, s.pause.NextBackOff())
	if err := ctx.Err(); err != nil { // a call that fails would send the farewell to another node
		return nil, err
	}
	return s.read(ctx) // one broken poll doesn't mean that contact is lost
}

// poll makes one try, because a second one would begin the whole wait again.
func (s *configSource) poll(ctx context.Context, wait time.Duration) (*configAnswer, error) {
	op := s.newCall()
	op.Wait, op.traffic = wait, traffic.Patient
	op.unhurried = true // the renewals of the report notice a frozen node
	op.Query.Set("wait", op.Wait.String())
	node, _ := s.client.nodes.Next(op.routing(), nil)
	a, err := s.client.try(ctx, &op, node)
	if err != nil && ctx.Err() == nil && !isRefusal(err) {
		s.client.nodes.SwitchFrom(node, err)
	}
	return s.interpret(a, err)
}

func (s *configSource) newCall() Call {
	op := Call{Method: http.MethodGet, Path: wire.RouteConfig, Query: maps.Clone(s.query)}
	if s.etag != "" {
		op.Header = http.Header{"If-None-Match": {s.etag}, wire.HeaderPrefer: {wire.PreferLateReport}}
	}
	return op
}

func (s *configSource) interpret(a *Answer, err error) (*configAnswer, error) {
	var answer *configAnswer
	if p, ok := errors.AsType[*Problem](err); ok && p.ETag != "" {
		answer = &configAnswer{Config: wire.Config{ETag: p.ETag, Store: p.Store, Revision: p.Revision, Held: p.Held}, verdict: err}
		err = nil
	} else if err == nil && a.Status != http.StatusNotModified {
		answer, err = s.decode(a)
		if err == nil && (answer.ETag == "" || !(configDocument{Digest: answer.Digest, JSON: answer.Document}).isComplete()) {
			err = errors.New("read response: it has no document")
		}
	}
	if err != nil {
		return nil, &CutOffError{Since: s.heard, Err: err}
	}
	s.heard = time.Now()
	if answer == nil || answer.ETag == s.etag { // a proxy may have dropped If-None-Match
		return nil, nil
	}
	s.etag = answer.ETag
	return answer, nil
}

// decode parses the origins only if they have changed, which is rare. They are as long as the document.
func (s *configSource) decode(a *Answer) (*configAnswer, error) {
	if answer := s.decodeWithSameOrigins(a.Body); answer != nil {
		return answer, nil
	}
	answer, err := decodeAnswer[configAnswer](a)
	switch {
	case err != nil:
		return nil, err
	case answer.RawOrigins != nil:
		if err := json.Unmarshal(answer.RawOrigins, &answer.Origins); err != nil {
			return nil, fmt.Errorf("read response: %w", err)
		}
	}
	s.last = &configAnswer{Config: wire.Config{Origins: answer.Origins}, RawOrigins: answer.RawOrigins}
	return answer, nil
}

// decodeWithSameOrigins returns nil unless body has a document, the last origins and then the other fields, as
// nodes write them. encoding/json would scan both large fields twice.
func (s *configSource) decodeWithSameOrigins(body []byte) *configAnswer {
	rest, ok := bytes.CutPrefix(body, []byte(`{"document":`))
	if !ok || s.last == nil || s.last.RawOrigins == nil {
		return nil
	}
	document, rest := rawjson.CutValue(rest)
	for _, expected := range [][]byte{[]byte(`,"origins":`), s.last.RawOrigins, []byte(`,"`)} {
		if rest, ok = bytes.CutPrefix(rest, expected); !ok {
			return nil
		}
	}
	answer := new(configAnswer)
	if !json.Valid(document) || json.Unmarshal(append([]byte(`{"`), rest...), answer) != nil {
		return nil
	}
	answer.Document, answer.Origins = document, s.last.Origins
	return answer
}

// isUnchanged reports whether a says that the caller already has the current configuration.
func (op *Call) isUnchanged(a *Answer) bool {
	return a.Status == http.StatusNotModified && op.Path == wire.RouteConfig && op.Header.Get("If-None-Match") != ""
}
