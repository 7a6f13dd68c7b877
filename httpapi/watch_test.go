package httpapi_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// follower reads a watch over a real connection.
type follower struct {
	t      *testing.T
	lines  *bufio.Scanner
	status int
	answer *http.Response
	stop   context.CancelFunc
}

func (s *site) follow(query string, headers ...string) *follower {
	s.t.Helper()
	ctx, stop := context.WithCancel(s.t.Context())
	answer := s.connect(ctx, "/v1/watch"+query, headers...)
	f := &follower{t: s.t, lines: bufio.NewScanner(answer.Body), status: answer.StatusCode, answer: answer, stop: stop}
	f.lines.Buffer(nil, 1<<22)
	s.t.Cleanup(stop)
	return f
}

// next returns the next event that is no bookmark.
func (f *follower) next() wire.WatchEvent {
	f.t.Helper()
	for f.lines.Scan() {
		line, isData := strings.CutPrefix(f.lines.Text(), "data: ")
		if !isData && !strings.HasPrefix(line, "{") {
			continue
		}
		var e wire.WatchEvent
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			f.t.Fatalf("%q: %v", line, err)
		}
		if e.Type != wire.WatchBookmark {
			return e
		}
	}
	f.t.Fatalf("the stream ended: %v", f.lines.Err())
	return wire.WatchEvent{}
}

const lines = "Accept: " + wire.TypeLines

// If this fails, a watcher misses changes, gets them twice, or sees half of a transaction.
func TestWatch(t *testing.T) {
	s := newSite(t)
	s.do("PUT", "/v1/kv/app/a", "1").is(201, wire.Applied)
	s.do("PUT", "/v1/kv/other", "x").is(201, wire.Applied)
	for _, form := range []string{lines, "Accept: text/event-stream; charset=utf-8"} {
		f := s.follow("?prefix=app/&after=0", form)
		if kind := f.answer.Header.Get("Content-Type"); f.status != 200 || !strings.HasSuffix(form, kind) {
			t.Fatalf("%d, %q", f.status, kind)
		}
		if e := f.next(); len(e.Changes) != 1 || e.Changes[0].Key != "app/a" || *e.Changes[0].Value.Value != "1" || e.Revision != 1 {
			t.Errorf("the past: %+v", e)
		}
		f.stop()
	}
	f := s.follow("?prefix=app/", lines) // from now on
	s.do("PUT", "/v1/kv/elsewhere", "x").is(201, wire.Applied)
	s.do("POST", "/v1/txn", `{"resource":"app/","ops":[{"op":"put","key":"app/a","value":"2"},{"op":"put","key":"x","value":"3"},{"op":"put","key":"app/b","value":"4"}]}`).is(200, wire.Applied)
	s.do("DELETE", "/v1/kv/app/a", "").is(200, wire.Applied)
	e := f.next()
	if len(e.Changes) != 2 || e.Changes[0].Key != "app/a" || e.Changes[1].Key != "app/b" || *e.Changes[1].Value.Value != "4" {
		t.Errorf("a transaction: %+v", e)
	}
	if d := f.next(); d.Revision != e.Revision+1 || len(d.Changes) != 1 || !d.Changes[0].Deleted || d.Changes[0].Value.Value != nil {
		t.Errorf("a delete: %+v", d)
	}
	// A browser that reconnects sends the header, and repeats the query of its first request.
	back := s.follow("?prefix=app/&after=0", lines, fmt.Sprint("Last-Event-ID: ", e.Revision))
	if again := back.next(); again.Revision != e.Revision+1 {
		t.Errorf("after %d comes %+v", e.Revision, again)
	}
}

// If this fails, a watcher misses changes and does not notice.
func TestWatchEnds(t *testing.T) {
	s := newSite(t)
	s.do("PUT", "/v1/kv/k", "1").is(201, wire.Applied)
	s.do("GET", "/v1/watch?after=99", "").is(410, "").fails(wire.CodeCompacted) // of another time
	s.do("GET", "/v1/watch?after=x", "").is(400, "").fails(wire.CodeInvalidRequest)
	s.do("GET", "/v1/watch", "", "Accept: image/png").is(400, "").fails(wire.CodeInvalidRequest)

	s.node.keep(2)
	for i := range 40 { // more than the recent events and the history of a key
		s.do("PUT", "/v1/kv/k", fmt.Sprint(i)).is(200, wire.Applied)
	}
	s.do("GET", "/v1/watch?after=1", "").is(410, "").fails(wire.CodeCompacted)

	f := s.follow("", lines)
	s.handler.Drain()
	if e := f.next(); e.Type != wire.WatchEnd || e.Code != wire.CodeNotReady || e.Detail == "" {
		t.Errorf("the end of a node: %+v", e)
	}
	if f.lines.Scan() && f.lines.Text() != "" {
		t.Errorf("goes on with %q", f.lines.Text())
	}
	s.do("GET", "/v1/watch", "").is(503, "").fails(wire.CodeNotReady)
	s.do("GET", "/v1/kv/k?wait=30s", "", "If-None-Match: \"1\"").is(503, "").fails(wire.CodeNotReady)
}

// If this fails, a long poll misses the change, or answers because of another key.
func TestLongPoll(t *testing.T) {
	s := newSite(t)
	etag := s.do("PUT", "/v1/kv/k", "1").is(201, wire.Applied).header.Get("ETag")
	known := "If-None-Match: " + etag
	begun := time.Now()
	s.do("GET", "/v1/kv/k?wait=50ms", "", known).is(304, "")
	if time.Since(begun) < 50*time.Millisecond {
		t.Error("it did not wait")
	}
	if a := s.do("GET", "/v1/kv/k?wait=10m", "", `If-None-Match: "999"`).is(200, ""); a.body != "1" {
		t.Errorf("at another revision already: %s", a.body)
	}
	answered := make(chan *answer)
	go func() { answered <- s.do("GET", "/v1/kv/k?wait=10m", "", known) }()
	s.awaitWatchers(1)
	s.do("PUT", "/v1/kv/k2", "x").is(201, wire.Applied)
	select {
	case a := <-answered:
		t.Errorf("another key answers it: %s", a.body)
	default:
	}
	s.do("PUT", "/v1/kv/k", "2").is(200, wire.Applied)
	if a := (<-answered).is(200, ""); a.body != "2" {
		t.Errorf("answers %s", a.body)
	}
	s.do("GET", "/v1/kv/k?wait=1s", "").is(400, "").fails(wire.CodeInvalidRequest)
	s.do("GET", "/v1/kv/k?wait=11m", "", known).is(400, "").fails(wire.CodeInvalidRequest)
}
