//go:build linux

package fault

import (
	"context"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

const (
	changingLeaders = "changing leaders"
	wallStep        = "step of the wall clock"
)

// fault is one way in which a node, or what it depends on, fails. A node has one fault at a time.
type fault struct {
	name    string
	longest time.Duration

	// begin begins the fault. The function that it returns ends it, and reports whether it had any
	// effect.
	begin func(r *run, n *harness.Node) (end func() (felt bool))
}

// faults returns the faults that need no root and no network of their own.
func faults() []fault {
	return []fault{
		{"killed node", 2 * time.Second, func(_ *run, n *harness.Node) func() bool {
			n.Crash()
			return func() bool { n.Start(); return true }
		}},
		{"paused node", 4 * time.Second, func(_ *run, n *harness.Node) func() bool {
			n.Pause()
			return func() bool { n.Resume(); return true }
		}},
		{"requests that arrive late", 5 * time.Second, func(_ *run, n *harness.Node) func() bool {
			felt := disturb(n.Proxy)
			n.Proxy.Hold(harness.Requests)
			return func() bool { n.Proxy.Heal(); return felt() }
		}},
		{"answers that arrive late", 3 * time.Second, func(_ *run, n *harness.Node) func() bool {
			felt := disturb(n.Proxy)
			n.Proxy.Hold(harness.Answers)
			return func() bool { n.Proxy.Heal(); return felt() }
		}},
		{"lost answers", 2 * time.Second, func(_ *run, n *harness.Node) func() bool {
			felt := disturb(n.Proxy)
			n.Proxy.Hold(harness.Answers)
			stop := repeat(200*time.Millisecond, func(context.Context) { n.Proxy.Reset() })
			return func() bool { stop(); n.Proxy.Heal(); return felt() }
		}},
		{changingLeaders, 3 * time.Second, func(_ *run, n *harness.Node) func() bool {
			changes := 0
			stop := repeat(100*time.Millisecond, func(ctx context.Context) {
				if a, err := n.Do(ctx, "POST", wire.RouteTransfer, nil, wire.Transfer{}); err == nil && a.Status == http.StatusOK {
					changes++
				}
			})
			return func() bool { stop(); return changes > 0 }
		}},
	}
}

// proxyFaults returns the faults of a cluster in which nodes reach each other through proxies.
func proxyFaults() []fault {
	return []fault{
		{"silent node", 4 * time.Second, func(r *run, n *harness.Node) func() bool {
			felt := disturb(n.Proxy, n.Peers)
			r.cluster.Silence(n)
			return func() bool { r.cluster.Heal(); return felt() }
		}},
		{"slow network", 4 * time.Second, func(_ *run, n *harness.Node) func() bool {
			felt := disturb(n.Proxy, n.Peers)
			n.Proxy.Delay(30 * time.Millisecond)
			n.Peers.Delay(30 * time.Millisecond)
			return func() bool { n.Proxy.Delay(0); n.Peers.Delay(0); return felt() }
		}},
	}
}

// disturb returns a function that reports whether the proxies have held anything back since the call.
func disturb(proxies ...*harness.Proxy) (felt func() bool) {
	sum := func() (all int) {
		for _, p := range proxies {
			all += p.Disturbed()
		}
		return all
	}
	before := sum()
	return func() bool { return sum() > before }
}

// repeat does something again and again until stop is called.
func repeat(every time.Duration, do func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var task sync.WaitGroup
	task.Go(func() {
		for ctx.Err() == nil {
			do(ctx)
			<-time.After(every)
		}
	})
	return func() { cancel(); task.Wait() }
}

// networkFaults returns the faults of a cluster in which each node has a separate host.
func networkFaults() []fault {
	all := []fault{
		{"node that hears nobody", 4 * time.Second, func(r *run, n *harness.Node) func() bool {
			for _, other := range r.cluster.Others(n) {
				n.Deafen(other)
			}
			return func() bool { return n.Hear() > 0 }
		}},
		{"node that nobody hears", 4 * time.Second, func(r *run, n *harness.Node) func() bool {
			others := r.cluster.Others(n)
			for _, other := range others {
				other.Deafen(n)
			}
			return func() (felt bool) {
				for _, other := range others {
					felt = other.Hear() > 0 || felt
				}
				return felt
			}
		}},
		{"two nodes that lose each other", 4 * time.Second, func(r *run, n *harness.Node) func() bool {
			other := r.cluster.Others(n)[r.random.IntN(len(r.cluster.Nodes)-1)]
			n.Deafen(other)
			other.Deafen(n)
			return func() bool { return n.Hear()+other.Hear() > 0 }
		}},
		{"lost packets", 5 * time.Second, func(_ *run, n *harness.Node) func() bool {
			n.Lose(0.2)
			return func() bool { return n.Hear() > 0 }
		}},
		{"slow link", 5 * time.Second, func(_ *run, n *harness.Node) func() bool {
			widen := n.Narrow(256)
			return func() bool { return widen() > 0 }
		}},
	}
	if harness.CanStarve() {
		all = append(all, fault{"little CPU", 5 * time.Second, func(_ *run, n *harness.Node) func() bool {
			feed := n.Starve(3)
			return func() bool { return feed() > 0 }
		}})
	}
	return all
}

// clockFaults returns the faults of the clocks of separate hosts.
func clockFaults(t *testing.T) []fault {
	all := []fault{{"step of the monotonic clock", time.Second, func(r *run, n *harness.Node) func() bool {
		n.Crash()
		r.ahead += 100_000
		n.SetClock(r.ahead)
		return func() bool { n.Start(); return true }
	}}}
	wall, err := harness.FindWallClock(os.Getenv(harness.BinaryVariable))
	if err != nil {
		t.Log("this run has no steps of the wall clock: ", err)
		return all
	}
	steps := []time.Duration{time.Minute, -time.Minute, 48 * time.Hour, -48 * time.Hour}
	return append(all, fault{wallStep, 3 * time.Second, func(r *run, n *harness.Node) func() bool {
		step := steps[r.random.IntN(len(steps))]
		_ = wall.Set(n.Pid(), step) // if that fails, the fault is not felt
		return func() bool {
			a, _ := probe(n, wire.RouteHealth)
			shown, err := http.ParseTime(a.Header.Get("Date"))
			return wall.Set(n.Pid(), 0) == nil && err == nil && (time.Until(shown)-step).Abs() < 10*time.Second
		}
	}})
}

// probe reads from a node that may not answer.
func probe(n *harness.Node, path string) (harness.Answer, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	return n.Do(ctx, "GET", path, nil, nil)
}

// blackout is the only fault that hits all nodes. It shows a missing fsync, because no node is left
// that still has the write in its memory.
const blackout = "power cut of all nodes"

// diskFaults returns the faults of a cluster in which each node has a separate disk.
func diskFaults() []fault {
	all := []fault{
		{"power cut", time.Second, func(r *run, n *harness.Node) func() bool { return r.cutPower(n) }},
		{blackout, 0, func(r *run, _ *harness.Node) func() bool { return r.cutPower(r.cluster.Nodes...) }},
		{"broken disk", 3 * time.Second, func(r *run, n *harness.Node) func() bool {
			r.disks[n].Break(n)
			return func() bool {
				ended := !n.Runs() // by itself
				n.Crash()
				r.disks[n].Restore()
				n.Start()
				return ended
			}
		}},
		{"hung disk", 10 * time.Second, func(r *run, n *harness.Node) func() bool {
			r.disks[n].Freeze()
			return func() bool {
				hung := n.WaitsForDisk()
				r.disks[n].Thaw()
				return hung
			}
		}},
		{"full disk", 4 * time.Second, func(r *run, n *harness.Node) func() bool {
			r.disks[n].Fill(0)
			return func() bool {
				a, err := probe(n, wire.RouteStatus)
				r.disks[n].Empty()
				return err != nil || strings.Contains(string(a.Body), `"storageLow":true`)
			}
		}},
	}
	if _, err := exec.LookPath("strace"); err == nil {
		var felt atomic.Bool
		all = append(all, fault{"failing fsync", 2 * time.Second, func(_ *run, n *harness.Node) func() bool {
			stop := repeat(100*time.Millisecond, func(ctx context.Context) {
				if n.Runs() {
					_ = n.FailSyncs(ctx) // if that fails, the fault is not felt
				}
			})
			return func() bool {
				// On a starved machine, strace needs longer than the fault lasts to attach.
				for end := time.Now().Add(15 * time.Second); !felt.Load() && n.Runs() && time.Now().Before(end); {
					time.Sleep(100 * time.Millisecond)
				}
				stop()
				felt.CompareAndSwap(false, !n.Runs())
				return !n.Runs()
			}
		}})
	}
	return all
}

// cutPower ends the nodes, and loses everything that they have not synced.
func (r *run) cutPower(nodes ...*harness.Node) (end func() bool) {
	harness.CutPower(r.disks, nodes...)
	return func() bool {
		for _, n := range nodes {
			r.disks[n].Restore()
			n.Start()
		}
		return true
	}
}
