package httpapi

import (
	"cmp"
	"net/http"
	"strings"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// listPolicies returns the policies that overlap a prefix. It leaves out those whose keys the caller may
// neither read nor administer, unless the metrics would show them anyway.
func (h *Handler) listPolicies(w http.ResponseWriter, c *call) error {
	prefix, err := c.queryPrefix("prefix")
	if err != nil {
		return err
	}
	state, read, err := h.states.read(w, c)
	if err != nil {
		return err
	}
	list, seesAll := jsonList{call: c}, state.Allows(c.who, fsm.RightMetrics, "")
	for p := range state.Policies() {
		overlaps := strings.HasPrefix(p.Prefix, prefix) || strings.HasPrefix(prefix, p.Prefix)
		if !overlaps || !seesAll && !state.Allows(c.who, fsm.RightRead|fsm.RightAdmin, p.Prefix) {
			continue
		}
		err := list.add(&wire.Policy{
			Prefix: p.Prefix, RetentionMs: p.RetentionMs, MaxBytes: p.MaxBytes, MaxKeys: p.MaxKeys,
			Bytes: p.Usage.Bytes, Keys: p.Usage.Keys, HistoryBytes: p.Usage.HistoryBytes,
			LockBytes: p.LockBytes, MaxLockBytes: state.MaxLockBytes(p),
		})
		if err != nil {
			return err
		}
	}
	list.send(w, &wire.Policies{Policies: []wire.Policy{}, Read: read})
	return nil
}

func setPolicy(prefix string, body *wire.PolicyChange) (fsm.Op, error) {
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
		return 0, invalid(field, "must not be negative")
	}
	return *n, nil
}

func erase(key string, _ *call) (fsm.Op, error) { return &fsm.Erase{Key: key}, nil }
