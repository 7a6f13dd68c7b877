// Package trouble reports the conditions of a node that last, such as a member that is down.
//
// Code that retries meets such a condition many times a second, and reports it each time. The log gets a
// line when it begins, a rare reminder, and a line when it ends. Meanwhile the metrics and the status show it.
package trouble

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

const (
	quiet       = 90 * time.Second // without a report, after which a condition is over
	remindEvery = 10 * time.Minute
	maxChanges  = 3 // of its details, that are logged between two reminders. Some errors differ each time
)

// Set has the current conditions of a node. It is safe for concurrent use. No method holds a lock while it
// logs, because a log can hang.
type Set struct {
	stopped <-chan struct{} // nothing is logged by a timer after it has closed

	mu      sync.Mutex
	current map[key]*condition // guarded by mu, like the conditions
}

type key struct {
	kind    Kind
	subject string
}

type condition struct {
	log                   hclog.Logger
	args                  []any  // of the newest line
	detail                string // their values
	began, reminded, last time.Time
	times, changes        int
	timer                 *time.Timer // ends it
}

// NewSet returns an empty set for a node that runs until stopped is closed.
func NewSet(stopped <-chan struct{}) *Set {
	return &Set{stopped: stopped, current: make(map[key]*condition)}
}

// Report says that a condition holds. subject tells conditions of one kind apart, and may be empty. args
// are the fields for the log. Repeats are logged at level Debug.
func (s *Set) Report(log hclog.Logger, kind Kind, subject string, args ...any) {
	s.report(log, key{kind, subject}, values(args, func(any) bool { return true }), args)
}

// Check reports a condition with err, or ends it if err is nil.
func (s *Set) Check(log hclog.Logger, kind Kind, subject string, err error) {
	if err == nil {
		s.End(kind, subject)
	} else {
		s.Report(log, kind, subject, "error", err)
	}
}

func (s *Set) report(log hclog.Logger, k key, detail string, args []any) {
	level, message, now := k.kind.level, k.kind.Message, time.Now()
	s.mu.Lock()
	c := s.current[k]
	if c == nil {
		c = &condition{log: log, args: args, began: now, reminded: now}
		c.timer = time.AfterFunc(quiet, func() { s.expire(c) })
		s.current[k] = c
	}
	c.last, c.times = now, c.times+1
	switch {
	case c.times == 1:
	case now.Sub(c.reminded) >= remindEvery:
		c.args, c.reminded, c.changes = args, now, 0
		message, args = "still: "+message, c.summary()
	case detail != c.detail && c.changes < maxChanges:
		c.args, c.changes = args, c.changes+1
	default:
		level = hclog.Debug
	}
	c.detail = detail
	c.timer.Reset(cmp.Or(k.kind.quiet, quiet))
	s.mu.Unlock()
	log.Log(level, message, args...)
}

// End says that a condition does not hold, whether or not it did.
func (s *Set) End(kind Kind, subject string) {
	s.end(func(k key, _ *condition) bool { return k == key{kind, subject} })
}

// EndAll ends the conditions of a kind for all subjects.
func (s *Set) EndAll(kind Kind) { s.end(func(k key, _ *condition) bool { return k.kind == kind }) }

func (s *Set) expire(old *condition) {
	select {
	case <-s.stopped:
	default:
		s.end(func(_ key, c *condition) bool { return c == old })
	}
}

func (s *Set) end(matches func(key, *condition) bool) {
	ended := map[key]*condition{}
	s.mu.Lock()
	for k, c := range s.current {
		if matches(k, c) {
			c.timer.Stop()
			ended[k] = c
			delete(s.current, k)
		}
	}
	s.mu.Unlock()
	for k, c := range ended {
		if k.kind.Name != "" || c.times > 1 { // a single line of a library was no condition
			c.log.Info("ended: "+k.kind.Message, c.summary()...)
		}
	}
}

func (c *condition) summary() []any {
	return append(slices.Clone(c.args), "for", c.last.Sub(c.began).Round(100*time.Millisecond), "times", c.times)
}

// Condition is one that holds now.
type Condition struct {
	Kind
	Detail string
	Age    time.Duration
}

// Current returns the conditions that hold now, in order of kind.
func (s *Set) Current() (all []Condition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for k, c := range s.current {
		all = append(all, Condition{k.kind, c.detail, time.Since(c.began)})
	}
	slices.SortFunc(all, func(a, b Condition) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Detail, b.Detail)) })
	return all
}

// Holds reports whether a condition of a kind holds now.
func (s *Set) Holds(kind Kind) bool {
	return slices.ContainsFunc(s.Current(), func(c Condition) bool { return c.Kind == kind })
}

// values joins some of the values of a line's fields.
func values(args []any, wanted func(value any) bool) string {
	var texts []string
	for i := 1; i < len(args); i += 2 {
		if wanted(args[i]) {
			texts = append(texts, fmt.Sprint(args[i]))
		}
	}
	return strings.Join(texts, ": ")
}
