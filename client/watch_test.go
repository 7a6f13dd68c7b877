package client_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Two nodes close connections, refuse the watch and repeat events. If this fails, a watching
// program misses a change or sees it twice. The watch must continue after the last event, and end
// only when no node can continue it.
func TestWatchReconnects(t *testing.T) {
	var calls atomic.Int64
	line := func(kind wire.WatchType, revision uint64, code wire.Code) string {
		return fmt.Sprintf(`{"type":%q,"revision":%d,"code":%q,"changes":[{"key":"k"}]}`+"\n", kind, revision, code)
	}
	node := func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(wire.HeaderNode, "n")
		after := r.URL.Query().Get("after")
		switch call := calls.Add(1); call {
		case 1:
			fmt.Fprint(w, line("change", 1, ""), line("bookmark", 5, ""))
		case 2, 3:
			if after != "5" {
				t.Errorf("reconnected after revision %s, want 5", after)
			}
			info, _ := wire.Lookup([]wire.Code{wire.CodeNotReady, wire.CodeRemovedFromCluster}[call-2])
			w.Header().Set("Content-Type", wire.TypeProblem)
			w.WriteHeader(info.Status)
			fmt.Fprintf(w, `{"code":%q,"status":%d,"outcome":"not_applied"}`, info.Code, info.Status)
		case 4:
			fmt.Fprint(w, line("change", 4, ""), line("change", 6, ""), line("end", 6, wire.CodeSlowReader))
		case 5:
			if after != "6" {
				t.Errorf("reconnected after revision %s, want 6", after)
			}
			fmt.Fprint(w, line("change", 7, ""))
			http.NewResponseController(w).Flush()
			panic(http.ErrAbortHandler) // closes the connection
		case 6: // the next request may have a new credential
			fmt.Fprint(w, line("change", 8, ""), line("end", 8, wire.CodeUnauthenticated))
		case 7:
			fmt.Fprint(w, line("change", 9, ""), line("end", 9, wire.CodeCompacted))
		default:
			t.Error("reconnected after the final refusal")
		}
	}
	a, b := httptest.NewServer(http.HandlerFunc(node)), httptest.NewServer(http.HandlerFunc(node))
	defer a.Close()
	defer b.Close()
	c, err := client.New(client.Config{Endpoints: []string{a.URL, b.URL}, PlainHTTP: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var seen []uint64
	for e, err := range c.Watch(ctx, "", 0) {
		if err != nil {
			if compacted := (*client.CompactedError)(nil); !errors.As(err, &compacted) {
				t.Errorf("ended with %v, want a CompactedError", err)
			}
			break
		}
		seen = append(seen, e.Revision)
	}
	if fmt.Sprint(seen) != "[1 6 7 8 9]" {
		t.Errorf("saw revisions %v", seen)
	}
}
