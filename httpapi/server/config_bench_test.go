package server

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	fencekv "github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/certs"
)

const fleetSize, fleetKeys = 1000, 2000

// BenchmarkConfigFleet measures the time from the start of a write until the last of 1,000 consumers has read the
// whole response. They follow 2,000 keys in three layers at one node, each over its own connection, and write a
// report after each response. They share the processors with the node, and don't parse the document.
//
// In stages, a change is two such writes: one holds it back from all consumers, and one admits them.
func BenchmarkConfigFleet(b *testing.B) {
	f := startFleet(b)
	for _, name := range []string{"at-once", "in-stages"} {
		b.Run(name, func(b *testing.B) {
			merges := f.metric("config_merges_total")
			var sum, worst time.Duration
			for b.Loop() {
				took := f.change(b, name == "in-stages")
				sum += took
				worst = max(worst, took)
			}
			merges = f.metric("config_merges_total") - merges
			if merges != b.N {
				b.Errorf("%d changes took %d merges", b.N, merges)
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(float64(merges)/float64(b.N), "merges/change")
			b.ReportMetric(float64(sum.Milliseconds())/float64(b.N), "mean-ms")
			b.ReportMetric(float64(worst.Milliseconds()), "worst-ms")
		})
	}
}

type fleet struct {
	*Server
	version  int
	received chan string // the start of each response, or an error
}

func startFleet(b *testing.B) *fleet {
	f := &fleet{Server: startTLS(b, certs.Files{}), received: make(chan string, 2*fleetSize)}
	ops := []fsm.Op{&fsm.Put{Key: "cfg/0/a", Value: []byte("0")}}
	for i := 1; i < fleetKeys; i++ {
		ops = append(ops, &fsm.Put{Key: fmt.Sprintf("cfg/%d/section-%d/setting-%d", i%3, i/40, i), Value: fmt.Appendf(nil, "value-%026d", i)})
	}
	c := must(fencekv.New(fencekv.Config{Endpoints: []string{f.URL}, Timeout: time.Minute}))
	defer c.Close()
	must(c.List(b.Context(), "")) // waits for the election
	f.write(b, ops...)
	var consumers sync.WaitGroup
	b.Cleanup(consumers.Wait)
	for i := range fleetSize {
		consumers.Go(func() { f.received <- f.follow(b.Context(), fmt.Sprint("rollouts/cfg/2/@consumers/", i)).Error() })
		f.awaitVersion(b, 1)
	}
	return f
}

// follow is one consumer. It always returns an error.
func (f *fleet) follow(ctx context.Context, report string) error {
	client := &http.Client{Transport: &http.Transport{}}
	defer client.CloseIdleConnections()
	var body bytes.Buffer
	send := func(method, target, text string, header http.Header) (http.Header, error) {
		request := must(http.NewRequestWithContext(ctx, method, f.URL+target, strings.NewReader(text)))
		request.Header = header
		response, err := client.Do(request)
		if err != nil {
			return nil, err
		}
		defer response.Body.Close()
		body.Reset()
		_, err = body.ReadFrom(response.Body)
		if response.StatusCode >= http.StatusMultipleChoices {
			return nil, fmt.Errorf("%s: %s", response.Status, &body)
		}
		return response.Header, err
	}
	for etag := `"0"`; ; {
		got, err := send("GET", wire.RouteConfig+"?layer=cfg/0/&layer=cfg/1/&layer=cfg/2/&wait=10m&consumer="+report, "", http.Header{"If-None-Match": {etag}})
		if err != nil {
			return err
		}
		etag = got.Get("ETag")
		f.received <- string(body.Next(40))
		state := fmt.Sprintf(`{"state":"healthy","stages":true,"revision":%s}`, got.Get(wire.HeaderRevision))
		put := fmt.Sprintf(`{"holder":%q,"ttlMs":600000,"replace":true,"value":%q}`, wire.TTLHolder, state)
		if _, err := send("POST", wire.RouteAcquire+report, put, http.Header{"Content-Type": {wire.TypeJSON}}); err != nil {
			return err
		}
	}
}

// change gives the fleet the next version, and returns the time of the slowest write.
func (f *fleet) change(b *testing.B, staged bool) time.Duration {
	put := &fsm.Put{Key: "cfg/0/a", Value: fmt.Append(nil, f.version+1)}
	if !staged {
		f.version++
		return f.deliver(b, put)
	}
	stage := func(number int64) fsm.Op {
		record := records.Record{StoredPhase: wire.PhaseRolling, Stages: &records.Stages{Stage: wire.Stage{Sizes: []string{"1"}, Number: number}}}
		return &fsm.Put{Key: rollouts.RecordKey("cfg/0/"), Value: record.Encode()}
	}
	held := f.deliver(b, put, stage(1))
	f.version++
	return max(held, f.deliver(b, stage(2)))
}

func (f *fleet) deliver(b *testing.B, ops ...fsm.Op) time.Duration {
	for f.metric("watchers") < fleetSize && len(f.received) == 0 {
		time.Sleep(50 * time.Millisecond)
	}
	start := time.Now()
	f.write(b, ops...)
	f.awaitVersion(b, fleetSize)
	return time.Since(start)
}

func (f *fleet) write(b *testing.B, ops ...fsm.Op) {
	command := fsm.NewCommand(fsm.Request{ID: fmt.Sprint(time.Now().UnixNano())}, &fsm.Txn{Resource: "cfg/", Ops: ops})
	if d := must(f.Node.Propose(b.Context(), time.Minute, command)); d.Outcome != fsm.OutcomeApplied {
		b.Fatal(d.Code)
	}
}

func (f *fleet) awaitVersion(b *testing.B, consumers int) {
	want := fmt.Sprintf(`{"document":{"a":%d,`, f.version)
	for range consumers {
		if got := <-f.received; !strings.HasPrefix(got, want) {
			b.Fatalf("got %s, want %s", got, want)
		}
	}
}

func (f *fleet) metric(name string) int {
	response := must(http.Get(f.URL + "/metrics"))
	defer response.Body.Close()
	found := regexp.MustCompile(`\nfencekv_` + name + ` (\d+)`).FindSubmatch(must(io.ReadAll(response.Body)))
	return must(strconv.Atoi(string(found[1])))
}
