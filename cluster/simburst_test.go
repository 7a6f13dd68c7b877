package cluster_test

import (
	"fmt"
	"sync"
	"testing"
	"time"
)

// If this fails, two of three nodes run and still take no write. One is a former leader with many entries
// that were never committed, and the other must find where their logs part.
func TestFormerLeaderWithBurstFormsMajority(t *testing.T) {
	for _, burst := range []int{200, 3000} {
		t.Run(fmt.Sprint(burst), func(t *testing.T) {
			runStory(t, func(w *simWorld, net *simNet) bool { return w.returnAfterBurst(burst) })
		})
	}
}

func (w *simWorld) returnAfterBurst(burst int) (happened bool) {
	net := w.net
	w.settledCluster()
	for _, name := range net.names { // a snapshot would spare the search
		net.crash(name)
		net.nodes[name].trailing = 100_000
		net.start(name)
	}
	net.SetDistance(30 * time.Millisecond)
	time.Sleep(5 * time.Second)
	former, _, _ := w.settledCluster()
	common := net.lastEntry(former).Index

	net.Silence(former)
	w.putAtOnce(former, burst)
	second := w.awaitLeader(former)
	w.putAtOnce(second, burst)
	time.Sleep(time.Second)
	conflicts := min(net.lastEntry(former).Index, net.lastEntry(second).Index) - common
	if w.t.Logf("%d entries conflict", conflicts); conflicts < 200 {
		return false
	}

	net.crash(second)
	net.Heal()
	began := time.Now()
	w.expectWrite(w.awaitLeader(former), "after")
	if took := time.Since(began); took > 5*time.Second {
		w.t.Errorf("the first write succeeded after %s", took)
	}
	net.start(second)
	w.agree("after the return")
	return true
}

// putAtOnce sends count writes to a node, and waits until each has succeeded or failed.
func (w *simWorld) putAtOnce(name string, count int) {
	var writers sync.WaitGroup
	for i := range count {
		writers.Go(func() { _, _ = w.put(name, fmt.Sprint(name, "-", i)) })
	}
	writers.Wait()
}
