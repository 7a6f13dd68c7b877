package everyop

import (
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/fencekv/fencekv/fsm"
)

// Scenario runs one kind of operation. It gets a key that has a value and is locked, and must not disturb
// users of other keys. Its caller is an administrator.
type Scenario struct {
	Kind  fsm.Kind
	steps func(Lock) []Step
}

// Lock is the key of a scenario, with the lock that it holds on it.
type Lock struct {
	Key     string
	LeaseID string
	Token   uint64
}

// Header returns the header that sends the token.
func (l Lock) Header() map[string]string {
	return map[string]string{"Fence-Token": strconv.FormatUint(l.Token, 10)}
}

// Step is one request in two forms. A test sends the one that suits it, with a request ID if it may resend it.
type Step struct {
	Op fsm.Op

	// The same over HTTP. Method is empty if only a leader proposes Op.
	Method, Path string
	Header       map[string]string
	Body         any // a string is sent as it is, anything else as JSON

	Refusal fsm.Code // empty if it must succeed
}

type object map[string]any

// Reply is what a scenario needs to know of a response.
type Reply struct {
	refusal fsm.Code
	leaseID string
	token   uint64
}

// Decided returns the reply to Step.Op.
func Decided(d fsm.Decision) *Reply {
	if d.Outcome == fsm.OutcomeRefused {
		return &Reply{refusal: d.Code}
	}
	return &Reply{leaseID: d.LeaseID, token: d.Token}
}

// Answered returns the reply to a request over HTTP, or nil if it is neither a success nor a refusal.
func Answered(status int, body []byte) *Reply {
	var fields struct {
		Code    fsm.Code
		LeaseID string
		Token   uint64
	}
	_ = json.Unmarshal(body, &fields) // a success may have another body
	switch {
	case status/100 == 2:
		return &Reply{leaseID: fields.LeaseID, token: fields.Token}
	case fields.Code != "":
		return &Reply{refusal: fields.Code}
	}
	return nil
}

// HasRoute reports whether all steps can be sent over HTTP.
func (s Scenario) HasRoute() bool {
	for _, step := range s.steps(Lock{}) {
		if step.Method == "" {
			return false
		}
	}
	return true
}

// Run locks a key under prefix for ttl, gives it a value, and sends the steps. It stops with an error at the
// first unexpected reply. send returns nil if it got none. The lock of an earlier run must have ended.
func (s Scenario) Run(prefix string, ttl time.Duration, send func(Step) *Reply) error {
	key := prefix + s.Kind.String()
	do := func(step Step) (*Reply, error) {
		reply := send(step)
		switch {
		case reply == nil:
			return nil, fmt.Errorf("scenario %s: %s got no reply", s.Kind, step.Op.Kind())
		case reply.refusal != step.Refusal:
			return nil, fmt.Errorf("scenario %s: %s got the refusal %q, want %q", s.Kind, step.Op.Kind(), reply.refusal, step.Refusal)
		}
		return reply, nil
	}
	grant, err := do(acquire(key, "scenario", ttl.Milliseconds()))
	if err != nil {
		return err
	}
	l := Lock{Key: key, LeaseID: grant.leaseID, Token: grant.token}
	fill := Step{Op: &fsm.Put{Key: key, Value: []byte("1"), Token: l.Token}, Method: "PUT", Path: "/v1/kv/" + key, Header: l.Header(), Body: "1"}
	for _, step := range append([]Step{fill}, s.steps(l)...) {
		if _, err := do(step); err != nil {
			return err
		}
	}
	return nil
}

func acquire(key, holder string, ttlMs int64) Step {
	return Step{
		Op:     &fsm.Acquire{Resource: key, Holder: holder, LeaseID: holder + "-" + key, TTLMs: ttlMs},
		Method: "POST", Path: "/v1/acquire/" + key, Body: object{"holder": holder, "ttlMs": ttlMs},
	}
}
