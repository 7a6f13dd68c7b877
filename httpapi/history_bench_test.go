package httpapi_test

import (
	"fmt"
	"math/rand/v2"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi"
	"github.com/fencekv/fencekv/internal/state/packing"
	"github.com/fencekv/fencekv/internal/sys/platform"
)

// BenchmarkTreeHistory measures the handler and the state machine, without Raft and a network. The tree has
// 4,000 keys and 1,000 retained changes of 40 keys each, so every key differs from its first value.
func BenchmarkTreeHistory(b *testing.B) {
	node := newFakeNode("n1", "http://n1.example:8700")
	apply := func(op fsm.Op) uint64 { return node.apply(fsm.NewCommand(fsm.Request{}, op)).Revision }
	apply(&fsm.Raise{Level: fsm.Level2})
	apply(&fsm.SetPolicy{Prefix: "app/", RetentionMs: 90 * 24 * 3_600_000})
	change := func(number, from, keys int) uint64 {
		txn := &fsm.Txn{Resource: "app/"}
		for i := from; i < from+keys; i++ {
			txn.Ops = append(txn.Ops, &fsm.Put{Key: fmt.Sprintf("app/service-%d/setting-%d", i%4000/40, i%40), Value: fmt.Appendf(nil, "%0100d", number)})
		}
		return apply(txn)
	}
	first := change(0, 0, 4000)
	for i := range 1000 {
		change(1+i, 40*i, 40)
	}
	handler, err := httpapi.New(httpapi.Config{Node: node})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(handler.Close)
	// all follows the pages of a response.
	all := func(b *testing.B, method, target, body, next string) {
		for page := ""; ; {
			r, w := httptest.NewRequest(method, "http://localhost"+target+page, strings.NewReader(body)), httptest.NewRecorder()
			if handler.ServeHTTP(w, r); w.Code != 200 {
				b.Fatalf("%d: %s", w.Code, w.Body)
			}
			_, rest, more := strings.Cut(w.Body.String(), `"next":`)
			if !more {
				return
			}
			rest, _, _ = strings.Cut(rest, ",")
			page = "&" + next + "=" + strings.Trim(rest, `"`)
		}
	}
	start := node.state
	for _, call := range []struct{ name, method, target, body, next string }{
		{"history", "GET", "/v1/history?prefix=app/&limit=1000", "", "before"},
		{"diff", "GET", fmt.Sprint("/v1/diff?prefix=app/&values&limit=1000&from=", first), "", "after"},
		{"rollback", "POST", "/v1/rollback/app/", fmt.Sprintf(`{"to":%d}`, first), ""},
	} {
		b.Run(call.name, func(b *testing.B) {
			for b.Loop() {
				node.state = start
				node.keep(0)
				all(b, call.method, call.target, call.body, call.next)
			}
		})
	}
}

// BenchmarkHistoryPage measures one page of 20 changes of a large tree, whose keys were written one by one. A
// middle page is the worst case if the keys have come in random order, because each leaf then has writes on
// both sides of it.
func BenchmarkHistoryPage(b *testing.B) {
	defer packing.From(packing.From(packing.LargeStore))
	for _, keys := range []int{100_000, 1_000_000} {
		for _, order := range []string{"sorted", "random"} {
			b.Run(fmt.Sprintf("%d/%s", keys, order), func(b *testing.B) {
				node := newFakeNode("n1", "http://n1.example:8700")
				node.state = stateWithKeys(b, node.state.Header(), keys, order == "random")
				handler, err := httpapi.New(httpapi.Config{Node: node})
				if err != nil {
					b.Fatal(err)
				}
				b.Cleanup(handler.Close)
				for _, page := range []struct{ name, query string }{
					{"first", ""},
					{"tenth", fmt.Sprint("&before=", keys-9*20+1)},
					{"middle", fmt.Sprint("&before=", keys/2)},
				} {
					b.Run(page.name, func(b *testing.B) {
						before := platform.CPUTime()
						for b.Loop() {
							r, w := httptest.NewRequest("GET", "http://localhost/v1/history?prefix=app/&limit=20"+page.query, nil), httptest.NewRecorder()
							handler.ServeHTTP(w, r)
							if w.Code != 200 {
								b.Fatalf("%d: %s", w.Code, w.Body)
							}
						}
						b.ReportMetric(float64(platform.CPUTime()-before)/float64(b.N), "cpu-ns/op")
					})
				}
			})
		}
	}
}

// stateWithKeys returns a state in which each revision has added one key under app/.
func stateWithKeys(b *testing.B, header fsm.Header, keys int, shuffled bool) *fsm.State {
	numbers := rand.New(rand.NewPCG(1, 2)).Perm(keys)
	if !shuffled {
		slices.Sort(numbers)
	}
	header.Revision = uint64(keys)
	builder := fsm.NewBuilder(header)
	v := fsm.Value{Attributes: &fsm.Attributes{}, Version: 1, Data: make([]byte, 100)}
	for _, number := range numbers {
		v.Revision++
		builder.AddEntry(fsm.NewEntry(fmt.Sprintf("app/%07d", number), v.Revision, v))
	}
	state, err := builder.State()
	if err != nil {
		b.Fatal(err)
	}
	return state
}
