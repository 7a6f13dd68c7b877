//go:build linux

package system

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/harness"
)

func TestSchemasPage(t *testing.T) { followPage(t, "schemas", "") }

func connectTo(t testing.TB, url string) *client.Client {
	c, err := client.New(client.Config{Endpoints: []string{url}, Timeout: harness.Patience})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// If this fails, writers at different nodes break a tree together, or keep each other from writing.
func TestRacingTreeWriters(t *testing.T) {
	const writers, rounds, seats = 12, 10, 5
	cluster := harness.Start(t, 3, harness.Steady)
	schema := fmt.Sprintf(`{"properties":{"seats":{"maxProperties":%d}}}`, seats)
	first := connectTo(t, cluster.Nodes[0].URL)
	if _, err := first.Put(t.Context(), "_schema/app/@tree", []byte(schema)); err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	for i := range writers {
		node := cluster.Nodes[i%3]
		c := connectTo(t, node.URL)
		all.Go(func() {
			for round := range rounds { // without a client, which would hide a refusal by a retry
				a, err := node.Try("PUT", harness.KV(fmt.Sprint("app/progress/", i)), nil, fmt.Sprint(round))
				if err != nil || a.Status/100 != 2 {
					t.Errorf("writer %d, round %d: %s, %v", i, round, a.Body, err)
				}
			}
			_, err := c.Put(t.Context(), fmt.Sprint("app/seats/", i), []byte("taken"))
			if _, refused := errors.AsType[*client.SchemaError](err); err != nil && !refused {
				t.Error(err)
			}
		})
	}
	all.Wait()
	taken := 0
	for i := range writers {
		if cluster.Nodes[0].Get(t, fmt.Sprint("app/seats/", i)).Status == 200 {
			taken++
		}
	}
	if taken != seats {
		t.Errorf("%d seats are taken, want %d", taken, seats)
	}
}

// BenchmarkTreeSchema measures the writes of one caller at the leader of three nodes. The caller takes
// turns with its trees, so that a slow moment of the disk affects them all.
func BenchmarkTreeSchema(b *testing.B) {
	nodes, err := local.New(local.Options{Dir: b.TempDir(), Nodes: 3, Binary: os.Getenv(harness.BinaryVariable)})
	if err == nil {
		b.Cleanup(nodes.Kill)
		err = nodes.Start(b.Context())
	}
	if err != nil {
		b.Fatal(err)
	}
	c, err := client.New(client.Config{Endpoints: nodes.Endpoints(), Timeout: harness.Patience})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(c.Close)
	measure := func(trees ...string) func(*testing.B) {
		return func(b *testing.B) {
			took := make([]time.Duration, len(trees))
			for i := 0; b.Loop(); i++ {
				for t, tree := range trees {
					start := time.Now()
					if _, err := c.Put(b.Context(), tree+"/part0/key0", fmt.Append(nil, i)); err != nil {
						b.Fatal(err)
					}
					took[t] += time.Since(start)
				}
			}
			for t, tree := range trees {
				b.ReportMetric(float64(took[t].Microseconds())/float64(b.N), "µs/"+tree)
			}
		}
	}
	b.Run("no schemas", measure("outside"))
	for _, keys := range []int{200, 4000} {
		tree := fmt.Sprint("tree", keys)
		for _, ops := range treeWithSchema(tree, keys) {
			if _, err := c.Txn(b.Context(), tree+"/", ops); err != nil {
				b.Fatal(err)
			}
		}
		b.Run(tree, measure("outside", tree))
	}
}

// treeWithSchema returns transactions that write a tree with 20 keys in each folder, and a schema with a
// rule for each key.
func treeWithSchema(tree string, keys int) [][]client.Op {
	var puts []client.Op
	var parts, rules []string
	for i := range keys {
		puts = append(puts, client.PutOp(fmt.Sprintf("%s/part%d/key%d", tree, i/20, i%20), []byte("8080"), client.Condition{}))
		rules = append(rules, fmt.Sprintf(`"key%d":%s`, i%20, []string{`{"type":"integer","minimum":0}`, `{"type":"string","maxLength":9}`}[i%2]))
		if len(rules) == 20 {
			parts = append(parts, fmt.Sprintf(`"part%d":{"required":["key0"],"additionalProperties":false,"properties":{%s}}`, i/20, strings.Join(rules, ",")))
			rules = nil
		}
	}
	schema := `{"properties":{` + strings.Join(parts, ",") + `}}`
	return [][]client.Op{puts, {client.PutOp("_schema/"+tree+"/@tree", []byte(schema), client.Condition{})}}
}
