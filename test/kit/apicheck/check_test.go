package apicheck

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// If this fails, answers can differ from the description without any test noticing.
func TestWrongAnswersAreReported(t *testing.T) {
	const (
		json, problem = "Content-Type: application/json", "Content-Type: application/problem+json"

		read   = `"storeRevision":1,"clockMs":1,"node":"n1"}`
		fenced = `{"fenced":true,` + read
		held   = `{"type":"","title":"","status":423,"detail":"","code":"lock_held","outcome":"not_applied","node":"n1"}`
		list   = `{"keys":[{"key":"k","createRevision":1,"revision":1,"version":1,"size":1%s}],` + read
	)
	for _, row := range []struct {
		request       string
		status        int
		headers, body string
		want          string // in the report; empty if the answer is right
	}{
		{"GET /v1/fenced/a/b", 200, json, fenced, ""},
		{"GET /v1/fenced/a/b", 201, json, fenced, "status"},
		{"PUT /v1/fenced/a/b", 200, json, fenced, "status"},
		{"GET /v1/new", 200, json, fenced, "status"},
		{"GET /v1/fenced/k", 200, json, `{"fenced":true,"new":1,` + read, "/new"},
		{"GET /v1/fenced/k", 200, json, `{"fenced":1,` + read, "want boolean"},
		{"GET /v1/fenced/k", 200, json, `{` + read, "missing property"},
		{"GET /v1/fenced/k", 200, json, "", "not JSON"},
		{"GET /v1/fenced/k", 200, "Content-Type: text/plain", fenced, "content type"},
		{"GET /v1/fenced/k", 200, json + "\nFence-Token: 1", fenced, "Fence-Token"},
		{"GET /v1/fenced/k", 200, json + "\nFence-Revision: 1.5", fenced, "Fence-Revision"},
		{"GET /v1/fenced/k?consistency=new", 200, json, fenced, "parameter consistency"},
		{"GET /v1/kv", 200, json, fmt.Sprintf(list, ""), ""},
		{"GET /v1/kv", 200, json, fmt.Sprintf(list, `,"new":1`), "/keys/0/new"},
		{"GET /v1/kv", 200, json, fmt.Sprintf(list, `,"at":"noon"`), "date-time"},
		{"GET /v1/kv/k", 200, json, "{}", ""},
		{"GET /v1/kv/k?meta", 200, json, "{}", "missing properties"},
		{"GET /v1/watch", 200, "Content-Type: text/event-stream", `data: {"type":"new","revision":1}` + "\n", "/type"},
		{"GET /v1/watch", 200, "Content-Type: application/x-ndjson", `{"type":"end"}` + "\n", "missing property"},
		{"POST /v1/acquire/k", 423, problem, held, ""},
		{"POST /v1/acquire/k", 409, problem, held, "status 423"},
		{"POST /v1/renew/k", 423, problem, held, "x-codes"},
		{"GET /v1/terraform/k", 200, json, "{}", ""},
		{"GET /v1/terraform/k?history", 200, json, "{}", "missing properties"},
		{"LOCK /v1/terraform/k", 423, json, "{}", ""},
	} {
		var server, client Checker
		method, target, _ := strings.Cut(row.request, " ")
		recorded, request := httptest.NewRecorder(), httptest.NewRequest(method, target, nil)
		server.Serve(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			for line := range strings.SplitSeq(row.headers, "\n") {
				name, text, _ := strings.Cut(line, ": ")
				w.Header().Set(name, text)
			}
			w.WriteHeader(row.status)
			io.WriteString(w, row.body)
		}), recorded, request)
		response := recorded.Result()
		response.Request = request
		client.CheckOnClose(response)
		io.Copy(io.Discard, response.Body)
		response.Body.Close()
		for _, c := range []*Checker{&server, &client} {
			if got := strings.Join(c.reports, "\n"); (got == "") != (row.want == "") || !strings.Contains(got, row.want) {
				t.Errorf("%+v got the report %q", row, got)
			}
		}
	}
}
