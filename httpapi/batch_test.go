package httpapi_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi"
	"github.com/fencekv/fencekv/httpapi/wire"
)

func putLine(key, value string) string {
	return `{"op":"put","key":"` + key + `","value":"` + value + `"}` + "\n"
}

// summary returns the number and the status of a line of an answer, and its code if it is a problem.
func summary(t *testing.T, line string) string {
	t.Helper()
	var result struct {
		Line, Status int
		Answer       struct{ Code string }
	}
	if err := json.Unmarshal([]byte(line), &result); err != nil {
		t.Fatalf("%q: %v", line, err)
	}
	return strings.TrimSpace(fmt.Sprint(result.Line, " ", result.Status, " ", result.Answer.Code))
}

// batch sends a batch, and returns the summary of each answer.
func (s *site) batch(body string, headers ...string) (answers []string) {
	s.t.Helper()
	for line := range strings.Lines(s.do("POST", wire.RouteBatch, body, headers...).is(200, wire.Applied).body) {
		answers = append(answers, summary(s.t, line))
	}
	return answers
}

// batchStream is a batch over a real connection, whose lines the test sends one by one.
type batchStream struct {
	t       *testing.T
	lines   *io.PipeWriter
	answers *bufio.Scanner
}

func (s *site) openBatch(header http.Header) *batchStream {
	s.t.Helper()
	server := httptest.NewServer(s.handler)
	s.t.Cleanup(server.Close)
	ctx, cancel := context.WithTimeout(s.t.Context(), 20*time.Second) // less than a node waits for a line
	s.t.Cleanup(cancel)
	body, lines := io.Pipe()
	s.t.Cleanup(func() { lines.Close() })
	r, err := http.NewRequestWithContext(ctx, "POST", server.URL+wire.RouteBatch, body)
	if err != nil {
		s.t.Fatal(err)
	}
	r.Header = header
	response, err := server.Client().Do(r)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { response.Body.Close() })
	return &batchStream{s.t, lines, bufio.NewScanner(response.Body)}
}

func (b *batchStream) send(line, want string) {
	b.t.Helper()
	io.WriteString(b.lines, line)
	b.expect(want)
}

func (b *batchStream) expect(want string) {
	b.t.Helper()
	if !b.answers.Scan() {
		b.t.Fatalf("no answer, want %s: %v", want, b.answers.Err())
	}
	equal(b.t, "answer", want, summary(b.t, b.answers.Text()))
}

func (b *batchStream) expectEnd() {
	b.t.Helper()
	if b.answers.Scan() || b.answers.Err() != nil {
		b.t.Errorf("the batch does not end: %s, %v", b.answers.Text(), b.answers.Err())
	}
}

// If this fails, one bad line keeps the others out, or a line passes that a single request would not.
func TestBatchLinesAreIndependent(t *testing.T) {
	s := newSite(t)
	s.acquire("locked", "A")
	s.do("PUT", "/v1/kv/_schema/n", `{"type":"integer"}`).is(201, wire.Applied)
	body := "\r\n" + putLine("a", "1") + putLine("huge", strings.Repeat("x", 1<<20)) + putLine("large", strings.Repeat("x", 500<<10)) +
		"not JSON\n" + `{"op":"check","key":"a","ifExists":true}` + "\n" + `{"op":"put","key":"a","value":"2","ifRevision":null}` + "\n" +
		putLine("a//b", "1") + putLine("locked", "1") + putLine("n/x", "text") + `{"op":"put","key":"b","value":"1","token":77}` + "\n" +
		putLine("c", "1") + `{"op":"delete","key":"c"}`
	equal(t, "answers", []string{
		"2 201", "3 413 too_large", "4 409 limit_exceeded", "5 400 invalid_request", "6 400 invalid_request", "7 400 invalid_request",
		"8 400 invalid_request", "9 428 token_required", "10 422 schema_violation", "11 422 token_not_issued", "12 201", "13 200",
	}, s.batch(body))
	equal(t, "a", "1", s.do("GET", "/v1/kv/a", "").body)
	for _, want := range []string{"fencekv_keys 2\n", "fencekv_http_body_bytes 0\n", "fencekv_http_requests_in_flight 1\n"} {
		if !strings.Contains(s.do("GET", "/metrics", "").body, want) {
			t.Errorf("the metrics lack %q", want)
		}
	}
	s.do("POST", wire.RouteBatch, "", "Idempotency-Key: "+strings.Repeat("i", 120)).fails(wire.CodeInvalidRequest)
	s.do("POST", wire.RouteBatch, "", "Content-Type: text/plain").fails(wire.CodeUnsupportedMedia)
}

// If this fails, a key ends up with an earlier value when a batch is sent again after a fault.
func TestBatchKeepsOrderOverFaults(t *testing.T) {
	for _, row := range []struct {
		err          error
		first, later string
	}{
		{&cluster.Error{Reason: cluster.NoLeader}, "503 no_leader", "503 not_ready"},
		{&cluster.Error{Reason: cluster.Lost, Unknown: true}, "504 outcome_unknown", "503 not_ready"},
		{&cluster.Error{Reason: cluster.StorageLow}, "507 storage_low", "507 storage_low"},
		{&cluster.Error{Reason: cluster.Conflict}, "409 cluster_conflict", "503 not_ready"},
		{&cluster.Error{Reason: cluster.Removed}, "410 removed_from_cluster", "503 not_ready"},
	} {
		s := newSite(t)
		body, want := putLine("a", "1"), []string{"1 " + row.first}
		for i := 2; i <= 100; i++ {
			body, want = body+putLine("a", fmt.Sprint(i)), append(want, fmt.Sprint(i, " ", row.later))
		}
		s.node.beforeNext(func() { s.node.failWith(row.err) })
		s.node.beforeNext(func() { s.node.failWith(nil) })
		equal(t, "answers", want, s.batch(body, "Idempotency-Key: b"))
		for range 2 {
			s.batch(body, "Idempotency-Key: b")
			equal(t, "value", "100", s.do("GET", "/v1/kv/a", "").has(wire.HeaderVersion, "100").body)
		}
	}
}

// If this fails, numbered writes to different keys overtake each other and are refused.
func TestBatchKeepsSequences(t *testing.T) {
	s := newSite(t)
	token, body := s.acquire("app/", "A").Token, ""
	for i := range 200 {
		body += fmt.Sprintf(`{"op":"put","key":"app/%d","value":"x","token":%d,"sequence":%d}`+"\n", i%7, token, i+1)
	}
	for _, replayed := range []string{`"replayed":false`, `"replayed":true`} {
		equal(t, replayed, 200, strings.Count(s.do("POST", wire.RouteBatch, body, "Idempotency-Key: b").body, replayed))
	}
}

// If this fails, a node that shuts down waits for lines that may never come.
func TestBatchEndsWithTheNode(t *testing.T) {
	s := newSite(t)
	b := s.openBatch(http.Header{})
	b.send(putLine("a", "1"), "1 201")
	s.handler.Drain()
	b.expect("2 503 not_ready")
	b.expectEnd()
}

// If this fails, a batch lets somebody write without the right, or without a trace in the audit log.
func TestBatchChecksEachLine(t *testing.T) {
	log := new(auditLines)
	g := newGuarded(t, func(c *httpapi.Config) { c.AuditLog = log })
	b := g.openBatch(http.Header{"Authorization": {"Bearer " + g.secrets["bill"].Text}})
	b.send(putLine("app/web/x", "1"), "1 403 forbidden")
	b.send(putLine("app/bill/x", "1"), "2 201")
	g.change(&fsm.ChangeAccess{RemoveCredentials: []string{g.secrets["bill"].ID}})
	b.send(putLine("app/bill/x", "2"), "3 401 unauthenticated")
	b.expectEnd()

	entry := decode[wire.Entry](g.as("ops", "GET", "/v1/kv/app/bill/x?meta", ""))
	equal(t, "author and version", "bill 1", fmt.Sprint(entry.Author, " ", entry.Version))
	lines := log.take()
	if len(lines) != 2 || !strings.Contains(lines[0], `"route":"/v1/batch","key":"app/web/x","code":"forbidden"`) {
		t.Errorf("audit log: %q", lines)
	}
}

// If this fails, a principal can exceed its rate with a batch, or can't use one because of a low limit.
func TestBatchKeepsToLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGuarded(t)
		g.change(&fsm.ChangeAccess{Principals: []fsm.Principal{
			{Name: "bill", Grants: []fsm.Grant{{Rights: everything}}, Limits: fsm.PrincipalLimits{InFlight: 1, Rate: 10}},
		}})
		var body string
		for i := range 50 {
			body += putLine(fmt.Sprint(i), "1")
		}
		start := time.Now()
		answers := g.batch(body, g.bearer("bill"))
		if took := time.Since(start); took < 4800*time.Millisecond {
			t.Errorf("50 writes at 10 a second took %s", took)
		}
		if len(answers) != 50 || slices.ContainsFunc(answers, func(a string) bool { return !strings.HasSuffix(a, " 201") }) {
			t.Errorf("answers: %q", answers)
		}
		g.as("bill", "GET", "/v1/kv/1", "").is(200, "") // the batch has given its requests back
	})
}
