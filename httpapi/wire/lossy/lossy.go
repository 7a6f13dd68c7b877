// Package lossy loses requests and answers in front of a node, over HTTP and over links. It is for tests.
package lossy

import (
	"net/http"
	"net/http/httptest"
	"sync"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// Losses says what to lose. The zero value loses nothing.
type Losses struct {
	mu             sync.Mutex // guards the fields below
	requestsToLose int        // negative for all
	answersToLose  int        // negative for all
}

// LoseRequests loses the next n requests, or all of them if n is negative.
func (s *Losses) LoseRequests(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requestsToLose = n
}

// LoseAnswers loses the answers to the next n changes, or to all of them if n is negative.
func (s *Losses) LoseAnswers(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.answersToLose = n
}

// Wrap loses the requests and answers that the test asked for, and passes all others to
// next.
func (s *Losses) Wrap(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == wire.RouteLink {
			next.ServeHTTP(&faultyLink{ResponseWriter: w, losses: s}, r)
			return
		}
		switch lost, unanswered := s.nextFault(r.Method); {
		case lost:
			panic(http.ErrAbortHandler) // closes the connection without an answer
		case unanswered:
			next.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		}
		next.ServeHTTP(w, r)
	})
}

// nextFault reports whether to lose a request with this method, or its answer.
func (s *Losses) nextFault(method string) (request, answer bool) {
	if s.countDown(&s.requestsToLose) {
		return true, false
	}
	return false, method != http.MethodGet && method != http.MethodHead && s.countDown(&s.answersToLose)
}

// countDown reports whether count was not yet zero, and subtracts one from it unless it is
// negative.
func (s *Losses) countDown(count *int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	left := *count != 0
	if *count > 0 {
		*count--
	}
	return left
}
