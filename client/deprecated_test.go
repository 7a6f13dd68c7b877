package client_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a call made with the deprecated fields runs twice, or loses its body.
func TestDeprecatedCallFields(t *testing.T) {
	t.Parallel()
	send := func(call client.Call, answers ...string) ([]mutation, error) {
		n := &network{nodes: map[string]node{"n1": script(answers...)}}
		call.Method, call.Path = http.MethodPut, "/v1/kv/k"
		_, err := n.newClient(t).Do(t.Context(), call)
		return n.mutationsTo(call.Path), err
	}
	open := func() (io.ReadCloser, int64, error) { return io.NopCloser(strings.NewReader("body")), 4, nil }
	if sent, err := send(client.Call{Open: open}, "ok"); err != nil || sent[0].body != "body" {
		t.Errorf("Open: sent %+v, %v", sent, err)
	}
	if sent, err := send(client.Call{Identified: true}, "ok"); err != nil || sent[0].header.Get(wire.HeaderRequestID) == "" {
		t.Errorf("Identified: sent %+v, %v", sent, err)
	}
	if sent, err := send(client.Call{Once: true}, "cut", "ok"); len(sent) != 1 || !is[*client.UnknownError](err) {
		t.Errorf("Once: sent %d times, %v", len(sent), err)
	}
	sinkErrors := []error{client.Retry(io.ErrUnexpectedEOF), nil}
	sink := func(io.Reader) (err error) {
		err, sinkErrors = sinkErrors[0], sinkErrors[1:]
		return err
	}
	if sent, err := send(client.Call{Sink: sink}, "ok"); len(sent) != 2 || err != nil {
		t.Errorf("Retry: sent %d times, %v", len(sent), err)
	}
}
