package cluster_test

import (
	"testing"
	"time"

	"github.com/fencekv/fencekv/internal/trouble"
)

// If this fails, one wrong clock ends all logins, or clocks make leadership move for no gain.
func TestLeaderWithWrongClock(t *testing.T) {
	for name, c := range map[string]struct {
		leader, second time.Duration // how far their clocks are ahead
		fault          func(net *simNet, first, second string)
		handsOver      bool
	}{
		"ahead":             {leader: 2 * time.Hour, handsOver: true},
		"behind":            {leader: -61 * time.Second, handsOver: true},
		"a little ahead":    {leader: 59 * time.Second},
		"a follower is off": {second: time.Hour},
		"all differ":        {leader: 2 * time.Hour, second: time.Hour},
		"a voter is down":   {leader: time.Hour, fault: func(net *simNet, first, _ string) { net.crash(first) }},
		"the others lack space": {leader: time.Hour, fault: func(net *simNet, first, second string) {
			net.setFree(first, 1)
			net.setFree(second, 1)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			runStory(t, func(w *simWorld, net *simNet) bool {
				leader, first, second := w.settledCluster()
				if c.fault != nil {
					c.fault(net, first, second)
					time.Sleep(10 * time.Second)
				}
				before := net.node(second).Status().Term
				net.setClocks(c.second, second)
				net.setClocks(c.leader, leader)
				time.Sleep(300 * time.Millisecond)
				if leads := net.node(leader).IsLeader(); leads == c.handsOver {
					t.Errorf("it still leads: %t", leads)
				}
				if c.handsOver {
					before++
					if !net.hasTrouble(leader, trouble.Clock) {
						t.Error("it doesn't report its clock")
					}
				}
				time.Sleep(30 * time.Second)
				if term := net.node(second).Status().Term; term != before {
					t.Errorf("the term is %d, want %d", term, before)
				}
				w.read(leader, 0)
				if c.handsOver {
					checkAgreedTime(t, net, leader, first)
				}
				return true
			})
		})
	}
}

// checkAgreedTime checks that a node keeps the voters' time while one of them is down, until its own clock is set right.
func checkAgreedTime(t *testing.T, net *simNet, wrong, other string) {
	net.crash(other)
	time.Sleep(20 * time.Second)
	if agreed, _ := net.node(wrong).AgreedTime(); time.Since(agreed).Abs() > time.Second {
		t.Errorf("it checks credentials by %s at %s", agreed, time.Now())
	}
	net.setClocks(0, wrong)
	time.Sleep(3 * time.Second)
	if _, isWrong := net.node(wrong).AgreedTime(); isWrong || net.hasTrouble(wrong, trouble.Clock) {
		t.Error("its clock still counts as wrong")
	}
}
