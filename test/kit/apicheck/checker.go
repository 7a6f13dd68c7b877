package apicheck

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// maxReports limits how many wrong answers a Checker shows.
const maxReports = 3

// Checker fails a test that got an answer that differs from the description. It reports when the test
// ends, so that goroutines that outlive the test can use it.
type Checker struct {
	mu      sync.Mutex
	reports []string
}

// New returns a Checker for t.
func New(t testing.TB) *Checker {
	Load() // now, so that the first request does not wait for it
	c := new(Checker)
	t.Cleanup(func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, report := range c.reports {
			t.Errorf("%s\nCorrect the answer, or describe it in httpapi/openapi/openapi.yaml.", report)
		}
	})
	return c
}

// Check checks the answer to r.
func (c *Checker) Check(r *http.Request, a Answer) {
	err := check(r, a)
	if err == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.reports) < maxReports {
		reason := strings.ReplaceAll(err.Error(), "false schema", "the field is not described")
		c.reports = append(c.reports, fmt.Sprintf("%s %.100s answered %d: %.1000s", r.Method, r.URL, a.Status, reason))
	}
}

// Serve lets handler answer r, and checks the answer. It can't see one on a hijacked connection.
func (c *Checker) Serve(handler http.Handler, w http.ResponseWriter, r *http.Request) {
	copied := &recorder{ResponseWriter: w}
	handler.ServeHTTP(copied, r)
	if a := copied.answer; a.Status != 0 {
		length, _ := strconv.Atoi(a.Header.Get("Content-Length"))
		a.Cut = a.Cut || len(a.Body) < length
		c.Check(r, a)
	}
}

// CheckOnClose checks as much of an answer as its caller has read when it closes the body.
func (c *Checker) CheckOnClose(r *http.Response) {
	r.Body = &checkedBody{body: r.Body, checker: c, request: r.Request, answer: Answer{Status: r.StatusCode, Header: r.Header.Clone(), Cut: true}}
}

type checkedBody struct {
	body    io.ReadCloser
	checker *Checker
	request *http.Request

	mu     sync.Mutex // guards answer, because Close may interrupt a Read
	answer Answer
}

// Read implements io.Reader.
func (b *checkedBody) Read(p []byte) (int, error) {
	n, err := b.body.Read(p)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.answer.Body, b.answer.Cut = append(b.answer.Body, p[:n]...), err != io.EOF
	return n, err
}

// Close implements io.Closer.
func (b *checkedBody) Close() error {
	b.mu.Lock()
	answer := b.answer
	b.mu.Unlock()
	b.checker.Check(b.request, answer)
	return b.body.Close()
}

// recorder keeps a copy of an answer.
type recorder struct {
	http.ResponseWriter
	answer Answer
}

// WriteHeader implements http.ResponseWriter.
func (r *recorder) WriteHeader(status int) {
	r.answer.Status, r.answer.Header = status, r.Header().Clone()
	r.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (r *recorder) Write(b []byte) (int, error) {
	if r.answer.Status == 0 {
		r.answer.Status, r.answer.Header = http.StatusOK, r.Header().Clone()
	}
	n, err := r.ResponseWriter.Write(b)
	r.answer.Body = append(r.answer.Body, b[:n]...)
	r.answer.Cut = r.answer.Cut || err != nil
	return n, err
}

// Unwrap lets an http.ResponseController reach the connection.
func (r *recorder) Unwrap() http.ResponseWriter { return r.ResponseWriter }
