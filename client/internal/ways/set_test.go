package ways_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptrace"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client/internal/fault"
	"github.com/fencekv/fencekv/client/internal/nodes"
	"github.com/fencekv/fencekv/client/internal/traffic"
	"github.com/fencekv/fencekv/client/internal/ways"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// way_test.go of package client has more cases, with real handshakes and whole calls.

// node is a transport whose requests get a connection at once.
type node struct {
	frozen chan struct{} // requests wait until it is closed
}

func (n node) RoundTrip(r *http.Request) (*http.Response, error) {
	httptrace.ContextClientTrace(r.Context()).GotConn(httptrace.GotConnInfo{})
	select {
	case <-n.frozen:
		return &http.Response{StatusCode: http.StatusOK, Header: http.Header{wire.HeaderNode: {"n1"}}, Body: http.NoBody}, nil
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
}

func newPair(t *testing.T, n node) ways.Pair {
	urls := []string{"http://n1"}
	set := ways.New(ways.Config{Nodes: nodes.New(nodes.Config{URLs: urls}), URLs: urls, TryTimeout: time.Second, Transport: n})
	t.Cleanup(set.Close)
	return set.At(nodes.Target{URL: urls[0]})
}

// sendUrgent makes a try that times out after a second.
func sendUrgent(t *testing.T, w *ways.Way) error {
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	_, err := w.Send(ctx, traffic.Urgent, false, func(ctx context.Context) (*http.Request, error) {
		return http.NewRequestWithContext(ctx, http.MethodGet, w.Target.URL, http.NoBody)
	})
	return err
}

// If this fails, a fleet floods a slow node with connections, or stays away once it responds again.
func TestSilentTargetGetsRequestsFromTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := node{frozen: make(chan struct{})}
		pair := newPair(t, n)
		wantSent := func(want int) {
			t.Helper()
			sent := 0
			for sent <= want && !errors.Is(sendUrgent(t, pair.Shared), fault.ErrSlow) {
				sent++
			}
			if sent != want {
				t.Errorf("%d requests were sent, want %d", sent, want)
			}
		}
		wantSent(1 + 4)
		<-time.After(11 * time.Second) // 15 s after the first replacement
		wantSent(1)
		close(n.frozen)
		synctest.Wait()
		if err := sendUrgent(t, pair.Shared); err != nil || !pair.IsConnected() {
			t.Errorf("after the node's response: got %v, connected: %t", err, pair.IsConnected())
		}
	})
}

// If this fails, a saturated node gets quick copies, or a proxy that loses requests gets none.
func TestOnlyQuickOvertakingMakesLossy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pair := newPair(t, node{})
		for i, step := range []struct {
			took           time.Duration
			overtook, want bool
		}{
			{0, false, false},
			{ways.QuickCopyAfter, true, false},
			{0, true, true},
			{0, false, true},
			{ways.QuickCopyAfter, false, false},
			{0, true, true},
		} {
			pair.NoteRenewal(time.Now().Add(-step.took), step.overtook)
			if got := pair.IsLossy(); got != step.want {
				t.Errorf("step %d: lossy is %t, want %t", i, got, step.want)
			}
		}
		<-time.After(time.Minute)
		if pair.IsLossy() {
			t.Error("it is still lossy after a minute")
		}
	})
}
