package plans

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/state/briefid"
	"github.com/fencekv/fencekv/test/kit/bubble"
)

// firstRefuser refuses the first transaction, and passes all other requests on.
type firstRefuser struct {
	store   *bubble.Cluster
	next    http.RoundTripper
	refusal wire.Problem
	via     string // the proxy that the refusal names, if any

	txns  []http.Header
	seals int
}

func (f *firstRefuser) RoundTrip(r *http.Request) (*http.Response, error) {
	if strings.HasPrefix(r.URL.Path, wire.RouteSeal) {
		f.seals++
	}
	if r.URL.Path != wire.RouteTxn {
		return f.next.RoundTrip(r)
	}
	if f.txns = append(f.txns, r.Header.Clone()); len(f.txns) > 1 {
		return f.next.RoundTrip(r)
	}
	if f.refusal.Code == wire.CodeRequestExpired { // the horizon must be above the request's base
		written, err := f.store.Client().Put(r.Context(), "other", nil)
		if err != nil {
			return nil, err
		}
		f.refusal.Horizon = written.Revision
	}
	header := http.Header{"Content-Type": {wire.TypeProblem}}
	header.Set(wire.HeaderNode, "n1")
	if f.via != "" {
		header.Set("Via", f.via)
	}
	body, err := json.Marshal(f.refusal)
	return &http.Response{StatusCode: f.refusal.Status, Header: header, Body: io.NopCloser(bytes.NewReader(body))}, err
}

// commitTarget applies a target to a new store through f, and returns a client of that store.
func (f *firstRefuser) commitTarget(t *testing.T) (*client.Client, error) {
	f.store = bubble.Start(t, 1)
	f.next = f.store.Transport()
	c := f.store.Connect(client.Config{Transport: f})
	p, err := New(t.Context(), c, treefile.Tree{Tree: tree.Tree{"k": {}}}, "app/", false)
	if err != nil {
		t.Fatal(err)
	}
	lease, err := f.store.Client().Lock(t.Context(), "app/", client.LockOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer lease.Release(t.Context())
	_, err = p.Commit(t.Context(), &cli.App{Stderr: io.Discard}, c, lease.Token(), &Flags{})
	return f.store.Client(), err
}

// If this fails, a late copy of a target's write can run twice, or the write later counts as a hotfix.
func TestMarkedWriteRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &firstRefuser{refusal: wire.Problem{Status: http.StatusGone, Code: wire.CodeRequestExpired, Outcome: wire.NotApplied}}
		c, err := f.commitTarget(t)
		if err != nil || len(f.txns) != 2 {
			t.Fatalf("got %d tries and the error %v, want a second try that succeeds", len(f.txns), err)
		}
		var ids [2]string
		for i, header := range f.txns {
			ids[i] = strings.Trim(header.Get(wire.HeaderRequestID), `"`)
			if !history.HasMark(ids[i], history.PlanMark) || !briefid.Is(ids[i]) || len(ids[i]) != len(client.NewRequestID()) {
				t.Errorf("the ID %q must be marked, brief and of the usual length", ids[i])
			}
			if header.Get(wire.HeaderRequestBase) == "" {
				t.Errorf("try %d has no base", i+1)
			}
		}
		if ids[0] == ids[1] {
			t.Errorf("the restart has kept the ID %q", ids[0])
		}
		h, err := c.History(t.Context(), "app/k")
		if err != nil {
			t.Fatal(err)
		}
		if h.RequestID != ids[1] {
			t.Errorf("the history has the ID %q, want %q", h.RequestID, ids[1])
		}
	})
}

// If this fails, a proxy's copy of a target's write can take effect after apply has reported a refusal.
func TestMarkedWriteIsSealed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &firstRefuser{refusal: wire.Problem{Status: http.StatusConflict, Code: wire.CodeLimitExceeded, Outcome: wire.NotApplied}, via: "1.1 proxy"}
		if _, err := f.commitTarget(t); err == nil || f.seals != 1 {
			t.Errorf("got %d seals and the error %v, want one seal and the refusal", f.seals, err)
		}
	})
}
