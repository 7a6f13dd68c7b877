package main

import (
	"fmt"
	"time"
)

// The stories of this file never branch on what fencekv does or says, so two builds meet the same events. They draw
// only while they fill their timetable, and an event names an instance by its number, never by its role or state.

const (
	storyLength  = 12 * time.Minute
	busyLength   = 3 * time.Minute // a busy key is costly to simulate
	operatorTime = 5 * time.Minute // when somebody corrects a bad write

	deadly = 500 * time.Millisecond // a program has accepted its values then, but has had no health check
)

var followers = []string{"Follow", "FollowConfig"}

type timetableKind struct {
	name      string
	fill      func(*timetable)
	checked   bool     // the service always has a health check
	unchecked bool     // it never has one
	consumers []string // nil for any kind
	nodes     int      // zero for one
}

var timetableKinds = []timetableKind{
	{name: "restart", fill: (*timetable).fillRestart, checked: true},
	{name: "history", fill: (*timetable).fillHistory, checked: true},
	{name: "switch", fill: (*timetable).fillSwitch, checked: true},
	{name: "retention", fill: (*timetable).fillRetention, checked: true, consumers: followers},
	{name: "deadly", fill: (*timetable).fillDeadly, checked: true, consumers: followers},
	{name: "unchecked", fill: (*timetable).fillDeadly, unchecked: true, consumers: followers},
	{name: "ttl", fill: (*timetable).fillTTL, checked: true},
	{name: "good", fill: (*timetable).fillGood},
	{name: "refused", fill: func(tt *timetable) { tt.incident(fleetChange{failsAfter: atStart}) }},
	{name: "crash", fill: func(tt *timetable) { tt.incident(fleetChange{failsAfter: late}) }},
	{name: "sick", fill: func(tt *timetable) { tt.incident(sickAtOnce) }},
	{name: "late", fill: func(tt *timetable) { tt.incident(sickLater) }},
	{name: "machine", fill: (*timetable).fillMachine},
	{name: "outage", fill: (*timetable).fillOutage},
	{name: "deployment", fill: (*timetable).fillDeployment},
	{name: "jobs", fill: (*timetable).fillJobs},
	{name: "busy", fill: (*timetable).fillBusy, consumers: followers},
	{name: "failover", fill: (*timetable).fillFailover, nodes: 3},
	{name: "restore", fill: (*timetable).fillRestore},
}

var (
	sickAtOnce = fleetChange{sickens: true, failsAfter: atStart}
	sickLater  = fleetChange{sickens: true, failsAfter: afterAWhile}
)

func (w *world) drawTimetable(kind timetableKind) *timetable {
	w.Rand = w.randomFor(kind.name) // or all kinds of a seed would have the same service
	consumers := kind.consumers
	if consumers == nil {
		consumers = []string{"exec", "exec", "render", "Follow", "FollowConfig", "FollowConfig"}
	}
	s := &fleetService{
		name: "web", kind: drawFrom(w, consumers...), parallel: 1, supervised: true,
		checked: kind.checked || !w.oneIn(3), cached: w.oneIn(2), renamed: w.oneIn(2), hangs: w.oneIn(3),
	}
	if kind.unchecked {
		s.checked = false
	}
	if s.kind == "exec" { // the others get new values without a start
		s.startup = drawFrom(w, 0, 10*time.Second, slowStart)
	}
	tt := w.newTimetable(s, drawFrom(w, 1, 2, 3, 4, 4, 6, 8))
	kind.fill(tt)
	return tt
}

// fillRestart restarts all instances at once after a bad write.
func (tt *timetable) fillRestart() {
	tt.incident(sickAtOnce)
	at := tt.drawSeconds(20, 120)
	for n := range tt.size {
		tt.at(at, func() { tt.stop(tt.instanceNumber(n), false) })
	}
}

// fillHistory adds instances after a bad write, once the history of another key has overflowed.
func (tt *timetable) fillHistory() {
	tt.incident(sickAtOnce)
	tt.keepBusy(20*time.Second, 5*time.Second, 10)
	at := tt.drawSeconds(80, 140)
	for n := range 2 {
		tt.at(at+time.Duration(n)*time.Second, func() { tt.scaleUp(tt.service) })
	}
}

// fillSwitch writes a kill switch while the write of another key fails.
func (tt *timetable) fillSwitch() {
	tt.incident(drawFrom(tt.world, sickAtOnce, sickAtOnce, fleetChange{failsAfter: atStart}))
	tt.goodWriteAt(tt.drawSeconds(5, 120), &fleetChange{name: "color"})
}

// fillRetention has a good write beside a busy key whose history is kept.
func (tt *timetable) fillRetention() {
	tt.mustRun("policy set cfg/ --retention 90d")
	tt.busyKeyAndGoodWrite()
}

// fillDeadly has a value that kills in silence. Half of the services have no supervisor that restarts an instance.
func (tt *timetable) fillDeadly() {
	if tt.oneIn(2) {
		tt.locked(func() {
			tt.service.supervised = false
			tt.tell("web loses its supervisor")
		})
	}
	tt.incident(fleetChange{failsAfter: deadly})
}

// fillTTL writes a key that expires over the password, without which no program works.
func (tt *timetable) fillTTL() {
	// Without aborted, the world would take the key's expiry for the undo of a good change.
	password := func() *fleetChange { return &fleetChange{name: "password", rotates: true, aborted: true} }
	tt.mustRun(tt.putLine(password()))
	tt.locked(func() { tt.service.rotated = tt.began })
	line := tt.putLine(password()) + " --ttl 30s"
	tt.at(0, func() { tt.mustRun(line) })
	tt.drawCorrection(password())
}

// fillGood flips two flags, and nothing goes wrong.
func (tt *timetable) fillGood() {
	tt.goodWriteAt(0, &fleetChange{name: "color"})
	tt.goodWriteAt(tt.drawSeconds(1, 60), &fleetChange{name: drawFrom(tt.world, "color", "shape")})
}

// fillMachine breaks a machine for good, just before a good write or long before it.
func (tt *timetable) fillMachine() {
	tt.breakMachineAt(0, drawFrom(tt.world, tt.size-1, tt.IntN(tt.size)), tt.length)
	tt.goodWriteAt(drawFrom(tt.world, time.Second, time.Minute), &fleetChange{name: "color"})
}

// fillOutage has a write during an outage of the database. It is harmless, or bad, or moves to a standby.
func (tt *timetable) fillOutage() {
	tt.outageAt(0, 90*time.Second)
	at := tt.drawSeconds(5, 60)
	if tt.oneIn(3) {
		tt.badWriteAt(at, sickAtOnce)
		tt.drawCorrection(&fleetChange{name: "limit"})
		return
	}
	tt.goodWriteAt(at, &fleetChange{name: "color", standby: tt.oneIn(2)})
}

// fillDeployment replaces each instance by a new one.
func (tt *timetable) fillDeployment() {
	tt.anyWrite()
	at := tt.drawSeconds(1, 30)
	for n := range tt.size {
		tt.at(at, func() { tt.scaleUp(tt.service) })
		at += tt.service.startup + checkInterval
		tt.retireAt(at, n)
	}
}

// fillJobs adds ten instances that each run only briefly. The first is the youngest instance at the write.
func (tt *timetable) fillJobs() {
	tt.anyWrite()
	lifetime := tt.drawSeconds(3, 20)
	for n := range 10 {
		at := time.Duration(n)*30*time.Second - 2*time.Second
		tt.at(at, func() { tt.scaleUp(tt.service) })
		tt.retireAt(at+lifetime, tt.size+n)
	}
}

// fillBusy has a busy key without a retention, a good write, and in half of the stories a bad one after that.
func (tt *timetable) fillBusy() {
	tt.busyKeyAndGoodWrite()
	if tt.oneIn(2) {
		tt.badWriteAt(time.Minute, sickAtOnce) // each reload would restart the clock of a late failure
	}
}

// fillFailover kills the leader during the trial of a write.
func (tt *timetable) fillFailover() {
	tt.anyWrite()
	tt.at(drawFrom(tt.world, delivery, trialTime, 2*checkInterval), tt.killLeader)
}

// fillRestore brings back a value that may not work any more. A good write follows.
func (tt *timetable) fillRestore() {
	old := drawFrom(tt.world, fleetChange{}, sickAtOnce, tt.drawBadValue())
	old.name = "limit"
	tt.mustRun(tt.putLine(&old))
	tt.backUp()
	tt.mustRun(tt.putLine(&fleetChange{name: "limit"}))
	tt.at(0, tt.restore)
	tt.goodWriteAt(tt.drawSeconds(30, 120), &fleetChange{name: "color"})
	if old.isBad() {
		tt.drawCorrection(&fleetChange{name: "limit"})
	}
}

func (tt *timetable) drawSeconds(least, most int) time.Duration {
	return time.Duration(least+tt.IntN(most-least+1)) * time.Second
}

func (tt *timetable) drawBadValue() fleetChange {
	return drawFrom(tt.world, sickAtOnce, sickAtOnce, sickLater, fleetChange{failsAfter: atStart}, fleetChange{failsAfter: deadly}, fleetChange{failsAfter: late})
}

// anyWrite begins the story with a good write or an incident.
func (tt *timetable) anyWrite() {
	if tt.oneIn(3) {
		tt.goodWriteAt(0, &fleetChange{name: "color"})
		return
	}
	tt.incident(tt.drawBadValue())
}

// incident begins the story with a bad write, which may get a correction.
func (tt *timetable) incident(bad fleetChange) {
	tt.badWriteAt(0, bad)
	tt.drawCorrection(&fleetChange{name: "limit"})
}

// drawCorrection gives half of the stories an operator, who writes a good value and then starts what is down.
func (tt *timetable) drawCorrection(c *fleetChange) {
	if tt.oneIn(2) {
		tt.goodWriteAt(operatorTime, c)
		tt.startAllAt(operatorTime + checkInterval)
	}
}

func (tt *timetable) busyKeyAndGoodWrite() {
	const pause = time.Second / 2
	tt.length = busyLength
	tt.keepBusy(0, pause, int(busyLength/pause))
	tt.goodWriteAt(tt.drawSeconds(10, 30)+pause/2, &fleetChange{name: "color"})
}

// keepBusy writes harmless values to one key. They don't count as good writes, or they would drown the others.
func (tt *timetable) keepBusy(from, pause time.Duration, writes int) {
	for n := range writes {
		tt.at(from+time.Duration(n)*pause, func() {
			if _, err := tt.viewers["admin"].Put(tt.t.Context(), tt.service.own()+"size", fmt.Append(nil, "busy", n)); err != nil {
				tt.t.Error(err)
			}
		})
	}
}

// putLine gives a change its value, and returns the command that writes it. The changes of one key must come here
// in the order of their times.
func (tt *timetable) putLine(c *fleetChange) string {
	c.layer, c.method, c.machine = tt.service.own(), "put", tt.newMachine()
	tt.makeUp(c)
	if c.failsAfter == deadly {
		tt.locked(func() { c.value = "deadly" + c.value })
	}
	return c.commandLine()
}

func (tt *timetable) goodWriteAt(at time.Duration, c *fleetChange) {
	line := tt.putLine(c)
	tt.at(at, func() { tt.mustRun(line) })
	tt.good = append(tt.good, &goodWrite{fleetChange: c, at: at})
}

func (tt *timetable) badWriteAt(at time.Duration, c fleetChange) {
	c.name = "limit"
	line := tt.putLine(&c)
	tt.at(at, func() { tt.mustRun(line) })
}

func (tt *timetable) instanceNumber(n int) (i *instance) {
	tt.locked(func() { i = tt.service.instances[n] })
	return i
}

func (tt *timetable) cutPowerAt(at time.Duration, n int) {
	tt.at(at, func() { tt.cutPower(tt.instanceNumber(n)) })
}

// retireAt removes an instance for good, also if it is down at that moment.
func (tt *timetable) retireAt(at time.Duration, n int) {
	tt.at(at, func() {
		i := tt.instanceNumber(n)
		tt.locked(func() {
			i.retired = true
			i.last().end(stopped)
		})
	})
}

func (tt *timetable) startAllAt(at time.Duration) {
	tt.at(at, func() {
		tt.locked(func() {
			for _, i := range tt.service.instances {
				i.start()
			}
		})
	})
}

func (tt *timetable) outageAt(at, length time.Duration) {
	tt.locked(func() { tt.outage = append(tt.outage, period{tt.zero.Add(at), tt.zero.Add(at + length)}) })
}

func (tt *timetable) breakMachineAt(at time.Duration, n int, length time.Duration) {
	tt.at(at, func() {
		i := tt.instanceNumber(n)
		tt.locked(func() { i.unwell = append(i.unwell, period{time.Now(), time.Now().Add(length)}) })
	})
}
