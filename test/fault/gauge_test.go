//go:build linux

package fault

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/rawclient"
)

// gauge prints what the nodes of a soak use, and keeps their heap profiles. The series shows whether
// usage levels off, and `go tool pprof -diff_base` shows what grows.
type gauge struct {
	t        *testing.T
	nodes    []*harness.Node
	profiles map[*harness.Node]rawclient.Client
	dir      string
	begun    time.Time
}

func newGauge(t *testing.T, c *harness.Cluster, profiles map[*harness.Node]rawclient.Client) *gauge {
	dir := filepath.Join(cmp.Or(*results, "../../bin/soak"), time.Now().Format("heaps-20060102-150405"))
	if err := os.MkdirAll(dir, 0o750); err != nil {
		t.Fatal(err)
	}
	t.Log("heap profiles: ", dir)
	return &gauge{t: t, nodes: c.Nodes, profiles: profiles, dir: dir, begun: time.Now()}
}

// during measures at intervals until work returns.
func (g *gauge) during(interval time.Duration, work func()) {
	var measuring sync.WaitGroup
	defer measuring.Wait()
	done := make(chan struct{})
	defer close(done)
	measuring.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(interval):
				g.measure("busy")
			}
		}
	})
	work()
}

// measure prints a line for each node, and returns the usage by resource and node.
func (g *gauge) measure(state string) [][]int {
	second, all := int(time.Since(g.begun).Seconds()), resources(g.t)
	used := make([][]int, len(all))
	for _, n := range g.nodes {
		line := fmt.Sprintf("%5d s, %s, %s", second, state, n.Name)
		for i, one := range all {
			usage := one.usage(n, g.profiles[n])
			used[i] = append(used[i], usage)
			line += fmt.Sprintf(" | %s: %d", one.name, usage)
		}
		fmt.Printf("%s | %+v\n", line, n.Status(g.t).Counts)
		g.saveHeap(n, fmt.Sprintf("%s-%05d-%s.pprof", n.Name, second, state))
	}
	return used
}

func (g *gauge) saveHeap(n *harness.Node, name string) {
	a, err := g.profiles[n].Do(g.t.Context(), "GET", "/debug/pprof/heap?gc=1", nil, nil)
	if err == nil {
		err = os.WriteFile(filepath.Join(g.dir, name), a.Body, 0o600)
	}
	if err != nil {
		g.t.Errorf("keep a heap profile of %s: %v", n.Name, err)
	}
}
