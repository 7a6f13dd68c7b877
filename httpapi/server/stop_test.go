package server

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/cluster"
)

// stopFully is stop, but fails if a request has to be cut off.
func (s *Server) stopFully(limit time.Duration) error {
	return errors.Join(s.endRequests(limit), s.Close(limit))
}

// If this fails, one slow client makes a stop look like a crash to the service manager.
func TestSlowRequestFailsNoStop(t *testing.T) {
	log, logged := newTestLog(t)
	s, err := Start(Options{HTTP: "127.0.0.1:0", Node: cluster.Config{Name: "n1", Dir: t.TempDir(), RaftBind: "127.0.0.1:0", Build: "test", Logger: log}})
	if err != nil {
		t.Fatal(err)
	}
	awaitTrue(t, "the node to be ready", func() bool { return status(t, http.DefaultClient, s.URL+"/readyz", "") == http.StatusOK })
	conn := must(net.Dial("tcp", strings.TrimPrefix(s.URL, "http://")))
	defer conn.Close()
	io.WriteString(conn, "PUT /v1/kv/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\nExpect: 100-continue\r\n\r\n")
	must(bufio.NewReader(conn).ReadString('\n')) // the handler waits for the body
	if err := s.stop(time.Millisecond, time.Minute); err != nil || !strings.Contains(logged(), "cut off") {
		t.Errorf("stop: %v, with the log\n%s", err, logged())
	}
}
