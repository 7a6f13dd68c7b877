package httpapi_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/httpapi"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// memory is a network in memory.
type memory chan net.Conn

func (m memory) Accept() (net.Conn, error) {
	if c, ok := <-m; ok {
		return c, nil
	}
	return nil, errors.New("closed")
}

func (m memory) Close() error {
	close(m)
	return nil
}

func (m memory) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 80} }

func (m memory) dial(context.Context, string, string) (net.Conn, error) {
	ours, theirs := net.Pipe()
	m <- theirs
	return ours, nil
}

// If this fails, watchers of quiet keys are cut off again and again, over HTTP/1.1 or HTTP/2.
func TestQuietStreamsLast(t *testing.T) {
	for name, version := range map[string]func(*http.Protocols){
		"HTTP/1.1": func(p *http.Protocols) { p.SetHTTP1(true) },
		"HTTP/2":   func(p *http.Protocols) { p.SetUnencryptedHTTP2(true) },
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { quiet(t, version) }) })
	}
}

// serve runs the real server in memory, in the bubble of t.
func (s *site) serve() memory {
	s.t.Helper()
	network := make(memory)
	server := httpapi.NewHTTPServer("127.0.0.1:80", s.handler)
	server.ErrorLog = log.New(complaints{s.t}, "", 0)
	go server.Serve(network)
	s.t.Cleanup(func() { server.Close() })
	return network
}

// complaints fails the test if the server logs something, such as a panic.
type complaints struct{ t *testing.T }

func (c complaints) Write(b []byte) (int, error) {
	c.t.Errorf("the server logged: %s", b)
	return len(b), nil
}

func quiet(t *testing.T, version func(*http.Protocols)) {
	s := newSite(t)
	network := s.serve()
	transport := &http.Transport{DialContext: network.dial, Protocols: new(http.Protocols)}
	version(transport.Protocols)
	t.Cleanup(transport.CloseIdleConnections)
	r, err := http.NewRequestWithContext(t.Context(), "GET", "http://127.0.0.1:8700/v1/watch?prefix=k", nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Accept", wire.TypeLines)
	answer, err := transport.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { answer.Body.Close() })
	stream := bufio.NewScanner(answer.Body)
	events := make(chan string) // without the bookmarks
	go func() {
		defer close(events)
		for stream.Scan() {
			if strings.Contains(stream.Text(), `"change"`) {
				events <- stream.Text()
			}
		}
	}()
	for i := range 5 {
		<-time.After(25 * time.Second)
		key := fmt.Sprint("k", i)
		s.do("PUT", "/v1/kv/"+key, "1").is(201, wire.Applied)
		if e := <-events; !strings.Contains(e, `"key":"`+key+`"`) {
			t.Fatalf("the watch: %q, %v", e, stream.Err())
		}
	}
}
