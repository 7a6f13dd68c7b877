package keys

import (
	"cmp"
	"net/http"
	"strings"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/internal/store"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// ListPolicies returns the policies that overlap a prefix. It leaves out those whose keys the caller may
// neither read nor administer, unless the metrics would show them anyway.
func (h *Handlers) ListPolicies(w http.ResponseWriter, c *call.Call) error {
	prefix, err := c.QueryPrefix("prefix")
	if err != nil {
		return err
	}
	state, read, err := h.States.Read(w, c)
	if err != nil {
		return err
	}
	list, seesAll := call.JsonList{Call: c}, state.Allows(c.Who, fsm.RightMetrics, "")
	for p := range state.Policies() {
		overlaps := strings.HasPrefix(p.Prefix, prefix) || strings.HasPrefix(prefix, p.Prefix)
		if !overlaps || !seesAll && !state.Allows(c.Who, fsm.RightRead|fsm.RightAdmin, p.Prefix) {
			continue
		}
		err := list.Add(&wire.Policy{
			Prefix: p.Prefix, RetentionMs: p.RetentionMs, MaxBytes: p.MaxBytes, MaxKeys: p.MaxKeys,
			Bytes: p.Usage.Bytes, Keys: p.Usage.Keys, HistoryBytes: p.Usage.HistoryBytes,
			LockBytes: p.LockBytes, MaxLockBytes: state.MaxLockBytes(p), RolloutBytes: p.RolloutBytes,
		})
		if err != nil {
			return err
		}
	}
	list.Send(w, &wire.Policies{Policies: []wire.Policy{}, Read: read})
	return nil
}

// SetPolicy changes the settings in the body, and keeps the others.
func (h *Handlers) SetPolicy(w http.ResponseWriter, c *call.Call) error {
	return store.WithJSON(h.Submitter, w, c, policyChange)
}

func policyChange(prefix string, body *wire.PolicyChange) (fsm.Op, error) {
	retention, retentionErr := policySetting("retentionMs", body.RetentionMs)
	bytes, bytesErr := policySetting("maxBytes", body.MaxBytes)
	keys, keysErr := policySetting("maxKeys", body.MaxKeys)
	return &fsm.SetPolicy{Prefix: prefix, RetentionMs: retention, MaxBytes: bytes, MaxKeys: keys}, cmp.Or(retentionErr, bytesErr, keysErr)
}

func policySetting(field string, n *int64) (int64, error) {
	switch {
	case n == nil:
		return fsm.KeepSetting, nil
	case *n < 0:
		return 0, problem.Invalid(field, "must not be negative")
	}
	return *n, nil
}

// EraseKey removes the earlier values of a key.
func (h *Handlers) EraseKey(w http.ResponseWriter, c *call.Call) error {
	return h.Submitter.WithoutBody(w, c, func(key string) (fsm.Op, error) {
		return &fsm.Erase{Key: key}, nil
	})
}
