package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
	"github.com/fencekv/fencekv/internal/text/shell"
)

// CurlPrinter prints each call as a curl command before it is first sent. It prints to stderr, so
// the output of the command does not change.
type CurlPrinter struct {
	Next   http.RoundTripper
	Out    io.Writer
	Tls    client.TLSFiles
	Socket string // path of a socket to use instead of the network; empty for none
}

// showing is in the context of the calls that curlPrinter must print. Other calls, for example
// those that find the leader, are not printed.
type showing struct {
	path    string
	bodyArg string // see caller.bodyArg
	done    atomic.Bool
}

type showingKey struct{}

// Shown returns a context in which curlPrinter prints the call to path. An empty path means the
// first request that does more than prepare a call.
func Shown(ctx context.Context, path, bodyArg string) context.Context {
	return context.WithValue(ctx, showingKey{}, &showing{path: path, bodyArg: bodyArg})
}

func isShown(ctx context.Context) bool { return ctx.Value(showingKey{}) != nil }

func (s *showing) matches(path string) bool {
	return path == s.path || s.path == "" && path != wire.RouteStatus && path != wire.RouteLogin
}

// RoundTrip implements http.RoundTripper.
func (p *CurlPrinter) RoundTrip(r *http.Request) (*http.Response, error) {
	show, ok := r.Context().Value(showingKey{}).(*showing)
	if ok && show.matches(r.URL.EscapedPath()) && show.done.CompareAndSwap(false, true) {
		p.print(r, show.bodyArg)
	}
	return p.Next.RoundTrip(r)
}

func (p *CurlPrinter) print(r *http.Request, bodyArg string) {
	words := []string{"curl", "-sS", "-X", r.Method, r.URL.String()}
	for _, name := range slices.Sorted(maps.Keys(r.Header)) {
		isCompact := name == "Accept" && r.Header.Get(name) == link.TypeList // curl's user wants JSON
		if name != "Authorization" && !isCompact {
			words = append(words, "-H", name+": "+r.Header.Get(name))
		}
	}
	if r.Header.Get("Authorization") != "" {
		words = append(words, "-H", "Authorization: Bearer ***")
	}
	for _, file := range []struct{ flag, name string }{{"--cacert", p.Tls.CA}, {"--cert", p.Tls.Cert}, {"--key", p.Tls.Key}, {"--unix-socket", p.Socket}} {
		if file.name != "" {
			words = append(words, file.flag, file.name)
		}
	}
	switch {
	case bodyArg != "":
		words = append(words, "--data-binary", bodyArg)
	case r.Method == http.MethodPut || r.ContentLength > 0:
		words = append(words, "--data-raw", bodyOf(r))
	}
	for i, word := range words {
		words[i] = shell.Word(word)
	}
	fmt.Fprintln(p.Out, strings.Join(words, " "))
}

// bodyOf returns the body of r, and makes it readable again. The values of a transaction are hidden, because
// they come from a file that others may not read.
func bodyOf(r *http.Request) string {
	data, err := io.ReadAll(r.Body)
	r.Body.Close()
	r.Body = io.NopCloser(bytes.NewReader(data))
	if err != nil {
		return ""
	}
	if !strings.HasPrefix(r.URL.Path, wire.RouteKV+"/") { // the client ends its JSON with a line break
		data = bytes.TrimSuffix(data, []byte("\n"))
	}
	var txn wire.Txn
	if r.URL.Path != wire.RouteTxn || json.Unmarshal(data, &txn) != nil {
		return string(data)
	}
	hidden := "***"
	for i := range txn.Ops {
		if op := &txn.Ops[i]; op.Op == wire.OpPut {
			op.Value = wire.Value{Value: &hidden}
		}
	}
	data, _ = json.Marshal(&txn) // it was JSON before
	return string(data)
}
