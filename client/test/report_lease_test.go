package client_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/bubble"
)

// storedReport returns the only report under web/.
func storedReport(t *testing.T, c *bubble.Cluster) (*client.Entry, wire.ConsumerReport) {
	t.Helper()
	time.Sleep(time.Second)
	return readReport(t, c)
}

func readReport(t *testing.T, c *bubble.Cluster) (entry *client.Entry, report wire.ConsumerReport) {
	t.Helper()
	page, err := c.Client().List(t.Context(), "rollouts/web/")
	if err != nil || len(page.Keys) != 1 || !page.Keys[0].Leased {
		t.Fatalf("got the reports %+v, %v", page, err)
	}
	if entry, err = c.Client().Get(t.Context(), page.Keys[0].Key); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(entry.Value, &report); err != nil {
		t.Fatal(err)
	}
	return entry, report
}

// If this fails, each report of a fleet takes a new lease, or is lost with its token.
func TestReportKeepsItsLease(t *testing.T) {
	for _, level := range []uint64{2, 6} {
		synctest.Test(t, func(t *testing.T) {
			c := bubble.Start(t, 3, bubble.AmongPeersOf(level))
			r := c.Connect(client.Config{}).NewReporter(client.ReporterOptions{Prefixes: []string{"web/"}, OnError: func(err error) { t.Error(err) }})
			defer r.Close()
			r.Trying(&client.Tree{Revision: 1})
			first, _ := storedReport(t, c)
			for revision := uint64(2); revision < 20; revision++ { // for longer than its TTL
				r.Trying(&client.Tree{Revision: revision})
				if entry, report := storedReport(t, c); entry.Token != first.Token || report.Revision != revision {
					t.Fatalf("level %d: report %d has the token %d after %d, and says %+v", level, revision, entry.Token, first.Token, report)
				}
			}
			if _, err := c.Client().Do(t.Context(), client.Call{
				Method: http.MethodPost, Path: wire.RouteRevoke + wire.KeyPath(first.Key), WithRequestID: true,
			}); err != nil {
				t.Fatal(err)
			}
			r.Trying(&client.Tree{Revision: 20})
			if entry, report := storedReport(t, c); entry.Token == first.Token || report.Revision != 20 {
				t.Errorf("level %d: after a revoke, the report has the token %d, and says %+v", level, entry.Token, report)
			}
		})
	}
}

// putHolder keeps all PUTs from the nodes, and remembers the last one.
type putHolder struct {
	http.RoundTripper
	held atomic.Pointer[http.Request]
}

func (h *putHolder) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method != http.MethodPut {
		return h.RoundTripper.RoundTrip(r)
	}
	body, _ := io.ReadAll(r.Body)
	late, _ := http.NewRequest(r.Method, r.URL.String(), bytes.NewReader(body))
	late.Header = r.Header
	h.held.Store(late)
	return nil, io.ErrUnexpectedEOF
}

// If this fails, a refusal that was long on its way undoes a change that works, or raises an alert.
func TestLateReportIsShutOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 1)
		line := &putHolder{RoundTripper: c.Transport()}
		r := c.Connect(client.Config{Transport: line}).NewReporter(client.ReporterOptions{Prefixes: []string{"web/"}})
		defer r.Close()
		tree := &client.Tree{Revision: 1}
		r.Healthy(tree)
		time.Sleep(time.Second)
		r.Refused(tree, errors.New("for a moment"))
		time.Sleep(time.Second)
		r.Healthy(tree) // the value that the key still has
		time.Sleep(20 * time.Second)
		response, err := line.RoundTripper.RoundTrip(line.held.Load())
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if _, report := storedReport(t, c); report.State != wire.ConsumerHealthy {
			t.Errorf("the late put got %s, and the report says %+v", response.Status, report)
		}
		late, err := c.Client().Decisions(t.Context(), client.DecisionFilter{Late: true})
		if err != nil || len(late.Decisions) > 0 {
			t.Errorf("got the late writes %+v, %v", late, err)
		}
	})
}

// If this fails, a report shows an old password, because the program has parsed or kept too few documents.
func TestLiveConfigHidesEarlierValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 1)
		setMode(t, c, "oldest-secret")
		followWeb(t, c, webOptions{OnError: func(error) {}, Check: func(s *webSettings) error {
			if s.Mode == "bad" {
				return errors.New("oldest-secret and newer-secret")
			}
			return nil
		}})
		setMode(t, c, "in between")
		for _, filler := range "abcdef" { // more than it keeps whole
			if _, err := c.Client().Put(t.Context(), "web/filler", []byte(strings.Repeat(string(filler), 250_000))); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		for _, mode := range []string{"newer-secret", "good", "bad"} {
			setMode(t, c, mode)
		}
		if _, report := storedReport(t, c); report.Reason != "<mode> and <mode>" {
			t.Errorf("got the reason %q", report.Reason)
		}
	})
}
