package client_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"testing"
	"testing/synctest"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// batchNode answers each try with the next list of results, and repeats the last. A result is the code
// of a problem, or ok.
func batchNode(tries ...[]wire.Code) node {
	return func(r *http.Request) (*http.Response, error) {
		if r.Method == http.MethodGet {
			return script()(r)
		}
		var body bytes.Buffer
		for i, code := range tries[0] {
			single, _ := script(string(code))(r)
			text, _ := io.ReadAll(single.Body)
			json.NewEncoder(&body).Encode(wire.BatchResult{Line: i + 1, Status: single.StatusCode, Answer: text})
		}
		if len(tries) > 1 {
			tries = tries[1:]
		}
		response := answer(http.StatusOK, nil)
		response.Body = io.NopCloser(&body)
		return response, nil
	}
}

// If this fails, the caller believes that a write had no effect although it may have.
func TestBatchOutcomes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ops := []client.Op{client.PutOp("a", nil, client.Condition{}), client.PutOp("b", nil, client.Condition{})}
		send := func(tries ...[]wire.Code) ([]client.Result, error) {
			n := &network{nodes: map[string]node{"n1": batchNode(tries...)}}
			return n.newClient(t).Batch(t.Context(), ops, client.RequestID("load"))
		}
		forbidden := []wire.Code{"ok", wire.CodeForbidden}
		if results, err := send(forbidden); err != nil || client.CodeOf(results[1].Err) != wire.CodeForbidden || is[*client.UnknownError](results[1].Err) {
			t.Errorf("a refusal at the first try: %+v, %v", results, err)
		}
		results, err := send([]wire.Code{"ok"}, forbidden)
		if err != nil {
			t.Fatal(err)
		}
		if unknown, ok := errors.AsType[*client.UnknownError](results[1].Err); !ok || unknown.RequestID != "load.2" {
			t.Errorf("a refusal after a lost answer: %v", results[1].Err)
		}
		for _, code := range []wire.Code{wire.CodeNoLeader, wire.CodeTooManyRequests, wire.CodeUnauthenticated} {
			if results, err := send([]wire.Code{"ok", code}, []wire.Code{"ok", "ok"}); err != nil || results[1].Err != nil {
				t.Errorf("%s once: %+v, %v", code, results, err)
			}
		}
		if _, err := send([]wire.Code{"ok", wire.CodeNoLeader}); !is[*client.UnknownError](err) {
			t.Errorf("one write is applied, and the other never decided: %v", err)
		}
		for _, lines := range [][]wire.Code{{wire.CodeNoLeader, "ok"}, {wire.CodeNoLeader, wire.CodeOutcomeUnknown}, {wire.CodeNoLeader}} {
			if _, err := send(lines); !is[*client.UnknownError](err) {
				t.Errorf("%v: got %v, want an UnknownError", lines, err)
			}
		}
		if _, err := send([]wire.Code{wire.CodeNoLeader, wire.CodeNotReady}); !is[*client.UnavailableError](err) {
			t.Errorf("no write is applied: got %v, want an UnavailableError", err)
		}
	})
}

// A node that is cut off names an old revision. If this fails, that makes a batch to a healthy cluster
// fail, or one of its writes runs twice.
func TestBatchWithOutdatedBase(t *testing.T) {
	ops := []client.Op{client.PutOp("a", nil, client.Condition{}), client.PutOp("b", nil, client.Condition{})}
	refused := []wire.Code{wire.CodeNoLeader, wire.CodeNotReady}
	for name, test := range map[string]struct {
		first   []wire.Code // what the node that is cut off responds
		applied int         // lines that the leader applies with the old base
		options []client.WriteOption
		again   bool
	}{
		"nothing applied": {first: refused, again: true},
		"the caller's ID": {first: refused, options: []client.WriteOption{client.RequestID("mine"), client.RequestBase(41)}},
		"a line in doubt": {first: []wire.Code{wire.CodeNoLeader, wire.CodeOutcomeUnknown}},
		"a line applied":  {first: refused, applied: 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := &network{nodes: map[string]node{"n1": batchNode(test.first), "n2": func(r *http.Request) (*http.Response, error) {
				var body bytes.Buffer
				for i := range ops {
					status, result := http.StatusOK, any(wire.Written{Version: 1})
					if i >= test.applied && r.Header.Get(wire.HeaderRequestBase) != "1005" {
						info, _ := wire.Lookup(wire.CodeRequestExpired)
						status, result = info.Status, wire.Problem{
							Code: wire.CodeRequestExpired, Status: info.Status, Outcome: wire.Unknown, Facts: wire.Facts{Horizon: 1000, Revision: 1005},
						}
					}
					text, _ := json.Marshal(result)
					json.NewEncoder(&body).Encode(wire.BatchResult{Line: i + 1, Status: status, Answer: text})
				}
				response := answer(http.StatusOK, nil)
				response.Body = io.NopCloser(&body)
				return response, nil
			}}}
			results, err := n.newClient(t, "n1", "n2").Batch(t.Context(), ops, test.options...)
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			ids := map[string]bool{}
			for _, try := range n.mutationsTo(wire.RouteBatch) {
				ids[try.header.Get(wire.HeaderRequestID)] = true
			}
			if test.again != (results[1].Err == nil) || test.again != (len(ids) == 2) {
				t.Errorf("%s: got %v with %d request IDs", name, results[1].Err, len(ids))
			}
		})
	}
}
