package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// stageStep is one step of a case that all clients share.
type stageStep struct {
	Tree *struct { // that the watch brings; nil if the step answers a poll or a retry
		Revision uint64
		Keys     map[string]struct {
			Value    string
			Revision uint64
		}
	}
	Asks struct {
		Revision uint64
		Held     []uint64 // only in a long poll
	}
	Answer  json.RawMessage
	Problem *Problem
	Refuses bool
	Shows   map[string]string // nil if the program is not called
	Delayed bool              // the report comes a second after the program has accepted the keys
	Report  stageReport
}

type stageReport struct {
	State             string
	Revision, Running uint64
	Held, RunningHeld []uint64
}

// admissionDesk passes each request for an admission to the test, and refuses all others.
type admissionDesk chan admissionRequest

type admissionRequest struct {
	*http.Request
	respond chan *http.Response
}

func (d admissionDesk) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path != wire.RouteAdmission {
		return nodeResponse(nil, &Problem{Status: http.StatusForbidden, Code: wire.CodeForbidden}), nil
	}
	respond := make(chan *http.Response)
	for asked := d; ; asked = nil {
		select {
		case asked <- admissionRequest{r, respond}:
		case response := <-respond:
			return response, nil
		case <-r.Context().Done():
			return nil, r.Context().Err()
		}
	}
}

func nodeResponse(body []byte, p *Problem) *http.Response {
	r := &http.Response{StatusCode: http.StatusOK, Header: http.Header{wire.HeaderNode: {"n1"}, "Content-Type": {wire.TypeJSON}}}
	if p != nil {
		body, _ = json.Marshal(p)
		r.StatusCode, r.Header["Content-Type"] = p.Status, []string{wire.TypeProblem}
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	return r
}

// If this fails, a program uses a change to which it is not admitted, or a rollout waits for it in vain.
func TestSharedCasesOfStages(t *testing.T) {
	text, err := os.ReadFile("../test/clients/contract/stages.json")
	var cases []struct {
		Name  string
		Steps []stageStep
	}
	if err := errors.Join(err, json.Unmarshal(text, &cases)); err != nil || len(cases) == 0 {
		t.Fatalf("read %d cases: %v", len(cases), err)
	}
	for _, c := range cases {
		t.Run(c.Name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { playStages(t, c.Steps) }) })
	}
}

func playStages(t *testing.T, steps []stageStep) {
	desk, trees := make(admissionDesk), make(chan *Tree)
	c, err := New(Config{Endpoints: []string{"http://n1.example"}, PlainHTTP: true, Transport: desk})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	var step stageStep
	var shown map[string]string
	f := &follower{watch: watch{client: c, prefix: "app/"}, yield: func(*Tree, error) bool { return true }, use: func(tree *Tree) error {
		shown = map[string]string{}
		for key, k := range tree.Keys {
			shown[key] = string(k.Value)
		}
		if step.Refuses {
			return errors.New("it doesn't start")
		}
		return nil
	}}
	r := c.NewReporter(ReporterOptions{Prefixes: []string{"app/"}, Stages: true})
	defer r.Close()
	f.reportTo(r)
	defer close(trees)
	go f.showAdmitted(t.Context(), r, func(context.Context) iter.Seq2[*Tree, error] {
		return func(yield func(*Tree, error) bool) {
			for tree := range trees {
				if !yield(tree, nil) {
					return
				}
			}
		}
	})
	for i := range steps {
		if step, shown = steps[i], nil; step.Tree != nil {
			tree := &Tree{Revision: step.Tree.Revision, Keys: map[string]TreeKey{}}
			for key, k := range step.Tree.Keys {
				tree.Keys[key] = TreeKey{Value: []byte(k.Value), Revision: k.Revision}
			}
			trees <- tree
			synctest.Wait() // until it has dropped its poll
		}
		asked := <-desk
		q := asked.URL.Query()
		want := fmt.Sprint("app/ ", r.key.Key(), " ", step.Asks.Revision, " ", step.Asks.Held, step.Asks.Held != nil)
		got := fmt.Sprint(q.Get("prefix"), " ", q.Get("consumer"), " ", q.Get("revision"), " ", strings.Split(q.Get("held"), ","), q.Has("wait"))
		if got != want {
			t.Fatalf("step %d asks for %s, want %s", i, got, want)
		}
		if runs := newestOf(r).State != ""; q.Has("canary") != runs {
			t.Errorf("step %d asks %s, but the program runs: %t", i, q.Encode(), runs)
		}
		if wait, _ := time.ParseDuration(q.Get("wait")); wait > 25*time.Second {
			t.Errorf("step %d is silent for %s, so a proxy may end it", i, wait)
		}
		asked.respond <- nodeResponse(step.Answer, step.Problem)
		if step.Delayed {
			time.Sleep(time.Second - time.Millisecond)
			synctest.Wait()
			if newestOf(r).State != wire.ConsumerTrying {
				t.Errorf("step %d reports %s within a second", i, newestOf(r).State)
			}
			time.Sleep(time.Millisecond)
		}
		time.Sleep(time.Millisecond)
		synctest.Wait()
		n := newestOf(r)
		if diff := cmp.Diff(step.Shows, shown) + cmp.Diff(step.Report, stageReport{n.State, n.Revision, n.Running, n.Held, n.RunningHeld}); diff != "" {
			t.Fatalf("step %d (-want +got):\n%s", i, diff)
		}
	}
}

// newestOf takes the lock, because the timer of a probation writes the report too.
func newestOf(r *Reporter) wire.ConsumerReport {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.newest
}
