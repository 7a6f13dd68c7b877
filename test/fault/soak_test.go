//go:build linux

package fault

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/rawclient"
)

// resource is something that a node uses more of while it has work, and must give back.
type resource struct {
	name  string
	more  int // than at the beginning, that a node may use at the end
	usage func(n *harness.Node, profiles rawclient.Client) int
}

// resources has the limits of a soak. The store itself grows, because each history leaves its keys and
// fences. So memory and disk are counted without the store's contents.
func resources(t *testing.T) []resource {
	contents := func(n *harness.Node) int {
		counts := n.Status(t).Counts
		return int(counts.Bytes + counts.RequestBytes)
	}
	return []resource{
		{"other memory, MiB", 24, func(n *harness.Node, p rawclient.Client) int {
			return (profile(p, "heap?gc=1&debug=1", `HeapAlloc = (\d+)`) - contents(n)) >> 20
		}},
		{"goroutines", 20, func(_ *harness.Node, p rawclient.Client) int { // a leader has more than a follower
			return profile(p, "goroutine?debug=1", `total (\d+)`)
		}},
		{"open files", 12, func(n *harness.Node, _ rawclient.Client) int {
			files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", n.Pid()))
			return len(slices.DeleteFunc(files, isSegment))
		}},
		{"other disk space, MiB", 160, func(n *harness.Node, _ rawclient.Client) int { // up to the 200 MB of docs/setup/production.md#sizing
			return (diskUsage(n.Data()) - contents(n)) >> 20
		}},
	}
}

// isSegment reports whether a file descriptor is for a part of the log. Those count as disk space, unless
// they are deleted.
func isSegment(descriptor string) bool {
	target, _ := os.Readlink(descriptor)
	return filepath.Ext(target) == ".wal"
}

// profile returns a number from a profile of Go's runtime, or a very large one if there is no answer.
func profile(p rawclient.Client, name, pattern string) int {
	a, err := p.Do(context.Background(), "GET", "/debug/pprof/"+name, nil, nil)
	found := regexp.MustCompile(pattern).FindSubmatch(a.Body)
	if err != nil || found == nil {
		return 1 << 40
	}
	number, _ := strconv.Atoi(string(found[1]))
	return number
}

// diskUsage returns how many bytes the files under dir take.
func diskUsage(dir string) (bytes int) {
	_ = filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if err == nil {
			if info, err := entry.Info(); err == nil { // or it was deleted meanwhile
				bytes += int(info.Sys().(*syscall.Stat_t).Blocks) * 512
			}
		}
		return nil
	})
	return bytes
}

// TestSoak lets workers use a cluster for long while it fails, but without ending its nodes. Then each
// node must use no more than it did at the beginning. If it fails, nodes have to be restarted from time to
// time.
func TestSoak(t *testing.T) {
	if *soak == 0 {
		t.Skip("needs -args -soak 1h")
	}
	c := harness.StartProtectedApart(t, 3, "--request-retention", retention.String())
	profiles := map[*harness.Node]rawclient.Client{}
	for _, n := range c.Nodes {
		address, err := local.FreeAddresses(1)
		if err != nil {
			t.Fatal(err)
		}
		n.Stop()
		n.SetFlag("--pprof", address[0])
		n.Start()
		n.AwaitReady()
		profiles[n] = rawclient.New("http://"+address[0], harness.Patience)
	}
	gauge := newGauge(t, c, profiles)
	work := func(name string, lasts time.Duration) {
		r := newRun(t, c, name)
		r.faults = slices.DeleteFunc(append(faults(), proxyFaults()...), func(f fault) bool { return f.name == "killed node" })
		r.do(lasts)
		if r.counts[endedByItself] > 0 {
			t.Error("a node was restarted, which hides its leaks")
		}
	}
	work("warm", min(5*time.Minute, *soak/4)) // so that caches and the evidence log are full
	rest(t, c)
	began := gauge.measure("idle")
	gauge.during(max(*soak/16, 5*time.Second), func() { work("t", *soak) })
	rest(t, c)
	after := gauge.measure("idle")
	fmt.Printf("%-22s %6s %10s %10s %10s\n", "", "node", "began", "after", "limit")
	for i, one := range resources(t) {
		for n, node := range c.Nodes {
			limit := slices.Max(began[i]) + one.more
			fmt.Printf("%-22s %6s %10d %10d %10d\n", one.name, node.Name, began[i][n], after[i][n], limit)
			if after[i][n] > limit {
				t.Errorf("%s uses more than in the beginning: %s", node.Name, one.name)
			}
		}
	}
}

// rest waits until the nodes have nothing left to do. After a long soak, they must also have forgotten
// all requests.
func rest(t *testing.T, c *harness.Cluster) {
	if *soak > retention {
		<-time.After(retention)
	}
	for _, n := range c.Nodes {
		n.Proxy.Reset() // closes the connections of workers
		n.CloseIdle()
	}
	for _, n := range c.Nodes {
		harness.Await(t, n.Name+" to be idle", func() bool {
			counts := n.Status(t).Counts
			return counts.Locks+counts.Waiters == 0 && (*soak <= retention || counts.Requests == 0)
		})
	}
}
