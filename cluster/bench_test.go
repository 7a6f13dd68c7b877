//go:build unix

package cluster_test

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
)

// BenchmarkCalls measures what a fenced write and a linearizable read cost below the API. Three
// nodes run in this process, with real disks and ports. cpu-µs/op is for all three together.
func BenchmarkCalls(b *testing.B) {
	c := newTCPCluster(b, "n1", "n2", "n3")
	c.put("first", "k", "v")
	acquire := &fsm.Acquire{Resource: "bench/", Holder: "bench", LeaseID: "lease", TTLMs: 600_000}
	lock, err := c.leader().Propose(b.Context(), time.Minute, fsm.NewCommand(fsm.Request{ID: "lock"}, acquire))
	if err != nil {
		b.Fatal(err)
	}
	value := make([]byte, 256)
	write := func(n *cluster.Node, ended chan<- error) {
		put := &fsm.Put{Key: "bench/" + strconv.Itoa(rand.N(1000)), Value: value, Token: lock.Token}
		request := fsm.Request{ID: strconv.FormatUint(rand.Uint64(), 16)}
		n.StartPropose(time.Now().Add(time.Minute), fsm.NewCommand(request, put), func(d *fsm.Decision, err error) {
			if err == nil && d.Outcome != fsm.OutcomeApplied {
				err = fmt.Errorf("refused: %s", d.Code)
			}
			ended <- err
		})
	}
	read := func(n *cluster.Node, ended chan<- error) {
		n.StartRead(time.Now().Add(time.Minute), func(_ *fsm.State, err error) { ended <- err })
	}
	for _, load := range []struct {
		name string
		node *cluster.Node
		call func(*cluster.Node, chan<- error)
	}{
		{"read/leader", c.leader(), read},
		{"read/follower", c.readyFollower(), read},
		{"write/leader", c.leader(), write},
		{"write/follower", c.readyFollower(), write},
	} {
		for _, callers := range []int{1, 16, 64, 256} {
			b.Run(fmt.Sprint(load.name, "/", callers), func(b *testing.B) {
				b.ReportAllocs()
				before, ended := cpuTime(b), make(chan error, callers)
				for started, answered := 0, 0; answered < b.N; answered++ {
					for ; started < min(b.N, answered+callers); started++ {
						load.call(load.node, ended)
					}
					if err := <-ended; err != nil {
						b.Fatal(err)
					}
				}
				b.ReportMetric(float64((cpuTime(b)-before).Microseconds())/float64(b.N), "cpu-µs/op")
			})
		}
	}
}

func cpuTime(b *testing.B) time.Duration {
	var used syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &used); err != nil {
		b.Fatal(err)
	}
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
