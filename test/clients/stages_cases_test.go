//go:build linux

package clients

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// stageStep is a step of contract/stages.json.
type stageStep struct {
	Tree *stageTree
	Asks struct {
		Revision uint64
		Held     []uint64
	}
	Answer  json.RawMessage
	Problem *struct {
		Status int
		Code   string
	}
	Refuses bool
	Shows   map[string]string
	Delayed bool // the report comes a second after the program has accepted the keys
	Report  *stageReport
}

type stageTree struct {
	Revision uint64
	Keys     map[string]struct {
		Value    string
		Revision uint64
	}
}

type stageReport struct {
	State             string
	Revision, Running uint64
	Held, RunningHeld []uint64
}

// If this fails, a follower in another language uses a change before its stage, or misleads the rollout.
func TestStageCases(t *testing.T) {
	t.Parallel()
	var cases []struct {
		Name  string
		Steps []stageStep
	}
	text, err := os.ReadFile("contract/stages.json")
	if err != nil || json.Unmarshal(text, &cases) != nil || len(cases) == 0 {
		t.Fatalf("there are no cases: %v", err)
	}
	node := harness.Start(t, 1).Nodes[0]
	harness.Await(t, "cluster level 4", func() bool { return node.Status(t).Level >= 4 })
	for _, language := range consumerLanguages {
		for _, c := range cases {
			t.Run(language+"/"+c.Name, func(t *testing.T) {
				m := startAdmissionMock(t, node, c.Steps[0].Tree)
				program := startConsumer(t, language, "FENCEKV_ADDR="+m.url)
				for i, step := range c.Steps {
					t.Logf("step %d", i+1)
					if i > 0 && step.Tree != nil {
						m.trees <- step.Tree
					}
					m.play(t, program, step)
				}
				program.stop(t)
			})
		}
	}
}

// admissionMock stands before a node. It makes up the keys and the admissions, and passes on the reports.
type admissionMock struct {
	url       string
	node      *harness.Node
	trees     chan *stageTree // for the watch
	questions chan admissionQuestion
	runs      bool // the program has got keys
}

type admissionQuestion struct {
	query url.Values
	step  chan stageStep // has the answer
}

func startAdmissionMock(t *testing.T, node *harness.Node, first *stageTree) *admissionMock {
	m := &admissionMock{node: node, trees: make(chan *stageTree, 100), questions: make(chan admissionQuestion, 100)}
	target, _ := url.Parse(node.URL) // it is valid
	store := node.Send(t, "GET", wire.RouteKV, nil, nil).Header.Get("Fence-Store")
	mux := http.NewServeMux()
	mux.Handle("/", httputil.NewSingleHostReverseProxy(target))
	handle := func(path string, serve func(*json.Encoder, http.ResponseWriter, *http.Request)) {
		mux.HandleFunc("GET "+path, func(w http.ResponseWriter, r *http.Request) {
			maps.Copy(w.Header(), http.Header{"Fencekv-Node": {"n1"}, "Fence-Store": {store}, "Content-Type": {wire.TypeJSON}})
			serve(json.NewEncoder(w), w, r)
		})
	}
	// A client that has gone needs no response, so errors of writes are ignored.
	handle(wire.RouteKV, func(e *json.Encoder, _ http.ResponseWriter, _ *http.Request) {
		_ = e.Encode(map[string]any{"keys": first.changesSince(&stageTree{}), "storeRevision": first.Revision})
	})
	handle("/v1/watch", func(e *json.Encoder, w http.ResponseWriter, r *http.Request) {
		for last := first; http.NewResponseController(w).Flush() == nil; {
			select {
			case next := <-m.trees:
				_ = e.Encode(map[string]any{"type": "change", "revision": next.Revision, "changes": next.changesSince(last)})
				last = next
			case <-r.Context().Done():
				return
			}
		}
	})
	handle("/v1/admission", func(e *json.Encoder, w http.ResponseWriter, r *http.Request) {
		q := admissionQuestion{r.URL.Query(), make(chan stageStep, 1)}
		m.questions <- q
		select {
		case step := <-q.step:
			if p := step.Problem; p != nil {
				w.WriteHeader(p.Status)
				_ = e.Encode(map[string]any{"status": p.Status, "code": p.Code, "outcome": "not_applied", "title": p.Code, "detail": p.Code})
			} else {
				_ = e.Encode(step.Answer)
			}
		case <-r.Context().Done():
		}
	})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	m.url = server.URL
	return m
}

func (tree *stageTree) changesSince(old *stageTree) []map[string]any {
	changes := []map[string]any{}
	for _, key := range slices.Sorted(maps.Keys(tree.Keys)) {
		if k := tree.Keys[key]; k != old.Keys[key] {
			changes = append(changes, map[string]any{"key": key, "value": k.Value, "revision": k.Revision, "version": 1})
		}
	}
	for key := range old.Keys {
		if _, kept := tree.Keys[key]; !kept {
			changes = append(changes, map[string]any{"key": key, "deleted": true, "revision": tree.Revision, "version": 1})
		}
	}
	return changes
}

// play answers the next question, and checks what the program makes of that.
func (m *admissionMock) play(t *testing.T, program *consumer, step stageStep) {
	t.Helper()
	revision := fmt.Sprint(step.Asks.Revision)
	q, _ := receive(t, "a question", m.questions)
	// The program has dropped its poll about an earlier tree. That has its own connection, so it can arrive late.
	for q.query.Get("revision") != revision {
		q, _ = receive(t, "a question about the tree of revision "+revision, m.questions)
	}
	held := strings.Join(strings.Fields(strings.Trim(fmt.Sprint(step.Asks.Held), "[]")), ",")
	want := []any{"app/", revision, held, held != ""}
	if diff := cmp.Diff(want, []any{q.query.Get("prefix"), q.query.Get("revision"), q.query.Get("held"), q.query.Has("wait")}); diff != "" {
		t.Fatalf("prefix, revision, held and wait (-want +got):\n%s", diff)
	}
	if q.query.Has("canary") != m.runs {
		t.Fatalf("it asks %s, but the program runs: %t", q.query.Encode(), m.runs)
	}
	m.runs = m.runs || step.Shows != nil
	q.step <- step
	report := func() (r *stageReport) {
		if stored := m.node.Send(t, "GET", wire.RouteKV+"/"+q.query.Get("consumer"), nil, nil); stored.Status == http.StatusOK {
			if err := json.Unmarshal(stored.Body, &r); err != nil {
				t.Fatal(err)
			}
		}
		return r
	}
	var decided time.Time
	if step.Shows != nil {
		program.sees(t, step.Shows)
		harness.Await(t, "the report trying", func() bool { r := report(); return r != nil && r.State == wire.ConsumerTrying })
		decided = time.Now()
		program.says(t, map[bool]string{true: "no", false: "accept"}[step.Refuses])
	}
	harness.Await(t, fmt.Sprintf("the report %+v", step.Report), func() bool { return cmp.Equal(step.Report, report(), cmpopts.EquateEmpty()) })
	if took := time.Since(decided); step.Delayed && took < time.Second {
		t.Errorf("it has passed after %s", took)
	}
}
