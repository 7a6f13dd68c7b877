package httpapi

import (
	"net/http"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/randomid"
)

// withJSON returns the handler for an operation on the resource in the path, with a JSON
// body of type B.
func withJSON[B any](h *Handler, operation func(resource string, body *B) (fsm.Op, error)) handler {
	return func(w http.ResponseWriter, c *call) error {
		resource, err := c.resource()
		if err != nil {
			return err
		}
		body := new(B)
		if err := c.readJSON(w, maxJSONBody, body); err != nil {
			return err
		}
		op, err := operation(resource, body)
		if err != nil {
			return err
		}
		return h.submit(w, c, op)
	}
}

// withoutBody returns the handler for an operation on the resource in the path.
func (h *Handler) withoutBody(operation func(resource string, c *call) (fsm.Op, error)) handler {
	return func(w http.ResponseWriter, c *call) error {
		resource, err := c.resource()
		if err != nil {
			return err
		}
		op, err := operation(resource, c)
		if err != nil {
			return err
		}
		if err := c.readEmptyBody(w); err != nil {
			return err
		}
		return h.submit(w, c, op)
	}
}

func (h *Handler) acquire(resource string, body *wire.Acquire) (fsm.Op, error) {
	mode := fsm.ModeIssue
	switch body.Fence {
	case "", fsm.ModeIssue.String():
	case fsm.ModeWrite.String():
		mode = fsm.ModeWrite
	default:
		return nil, invalid("fence", "must be issue or write")
	}
	if err := fsm.ValidateTTL(body.TTLMs, fsm.MaxTTLMs); err != nil {
		return nil, err
	}
	put, err := leasePut(resource, body)
	if err != nil {
		return nil, err
	}
	return &fsm.Acquire{
		Resource: resource, Holder: body.Holder, LeaseID: randomid.New(), Node: h.name,
		TTLMs: body.TTLMs, WaitMs: body.WaitMs, Mode: mode, IfToken: body.IfToken, Delegates: body.Delegates,
		Slots: body.Slots, Put: put, Replace: body.Replace,
	}, nil
}

func renew(resource string, body *wire.Renew) (fsm.Op, error) {
	return &fsm.Renew{Resource: resource, LeaseID: body.LeaseID, TTLMs: body.TTLMs}, nil
}

func release(resource string, body *wire.Release) (fsm.Op, error) {
	return &fsm.Release{Resource: resource, LeaseID: body.LeaseID}, nil
}

func revoke(resource string, c *call) (fsm.Op, error) {
	token, given, err := c.queryNumber("token")
	return &fsm.Revoke{Resource: resource, Token: token, HasToken: given}, err
}

func require(resource string, _ *call) (fsm.Op, error) {
	return &fsm.Require{Resource: resource}, nil
}

func touch(resource string, c *call) (fsm.Op, error) {
	token, err := c.token()
	return &fsm.Touch{Resource: resource, Token: token}, err
}

// reportPoint records which token an enforcement point enforces. That is another store,
// such as a database, that compares the tokens of a resource itself.
func (h *Handler) reportPoint(w http.ResponseWriter, c *call) error {
	resource, point, err := c.point()
	if err != nil {
		return err
	}
	token, err := c.token()
	if err != nil {
		return err
	}
	if err := c.readEmptyBody(w); err != nil {
		return err
	}
	return h.submit(w, c, &fsm.Report{Resource: resource, Point: point, Token: token})
}
