//go:build linux

package system

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/kit/harness"
)

func TestSchemasPage(t *testing.T) { followPage(t, "configure/schemas", "") }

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
