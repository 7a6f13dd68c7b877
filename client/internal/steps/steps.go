// Package steps stops a worker in the middle, for tests: at its n-th step it dies,
// or is paused while others go on. A step is a call that is about to be sent, or
// whose answer is about to be read.
package steps

import (
	"errors"
	"net/http"
	"sync"
)

// ErrDead is what a dead worker's steps return.
var ErrDead = errors.New("the worker is dead")

// Life is the steps of one worker. Its methods may be used concurrently.
type Life struct {
	// Left is how many steps it takes before Then; negative for all.
	Left int
	// Then is called once, without a lock held. If it returns an error, that is
	// what this step and all after it return.
	Then func() error

	mu   sync.Mutex
	over error
}

// Step takes one.
func (l *Life) Step() error {
	l.mu.Lock()
	if l.over != nil || l.Left != 0 {
		defer l.mu.Unlock()
		l.Left--
		return l.over
	}
	l.Left--
	l.mu.Unlock()
	err := l.Then()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.over == nil {
		l.over = err
	}
	return l.over
}

// RoundTrip implements http.RoundTripper with the default transport.
func (l *Life) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := l.Step(); err != nil {
		return nil, err
	}
	response, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if err := l.Step(); err != nil {
		return nil, errors.Join(err, response.Body.Close())
	}
	return response, nil
}
