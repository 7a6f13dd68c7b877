package main

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// inServices runs a test with the instances api1 and api2, job1 and job2, and the younger web1 to web6.
func inServices(t *testing.T, test func(*company)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCompany(t, 1)
		c.fencekv("apply - shared/", "a: old", 0, "")
		for n, service := range []string{"api", "job", "web"} {
			c.fencekv("apply - "+service+"/", "b: 1", 0, "")
			for i := range []int{2, 2, 6}[n] {
				c.start(fmt.Sprint(service, i+1), "shared/", service+"/")
			}
		}
		test(c)
	})
}

// If this fails, a shared default reaches a whole service that has had no canary.
func TestStagesSpreadOverServices(t *testing.T) {
	inServices(t, func(c *company) {
		j := c.launch("apply - shared/ --rollout --stages each,50% --bake 20s", "a: new")
		time.Sleep(10 * time.Second)
		c.have("a=new", "api1", "job1", "web1")
		c.fencekv("rollout status shared/", "", 0, `stage 1 of 3: one consumer of each service`)
		time.Sleep(20 * time.Second)
		c.have("a=new", "api1", "job1", "web1", "web2", "web3")
		j.ends(0, "rolled out: 10 of 10")

		c.launch("apply - shared/ --rollout --stages 1 --bake 1s", "a: newer").ends(0, "warning: this stage has no canary for 2 services, such as that of job1")
		c.fencekv("apply - shared/ --rollout --stages each,each", "a: old", wire.ExitUsage, "sizes must rise")
	})
}

// If this fails, a service whose canary has stopped passes its stage on the health of the others.
func TestEachServiceKeepsItsCanary(t *testing.T) {
	inServices(t, func(c *company) {
		c.fencekv("apply - api/", "limit: own", 0, "")
		c.fencekv("apply - job/", "limit: own", 0, "")
		c.launch("apply - shared/ --stages each --repeat-trial=false", "{a: new, limit: stop}").ends(wire.ExitRollout, "(?s)all consumers of a service.*the old values are back")
		c.victimsAre("web1")
	})
}

// If this fails, instances that crash every few seconds look healthy, count twice, or can't be corrected.
func TestCrashLoopIsShown(t *testing.T) {
	for _, value := range []string{"crash", "vanish"} {
		t.Run(value, func(t *testing.T) {
			inCompany(t, func(c *company) {
				c.fencekv("put app/extra 2 --reason harmless", "", 0, "")
				time.Sleep(time.Minute)
				c.fencekv("put app/a "+value+" --reason urgent", "", 0, "")
				time.Sleep(45 * time.Second)
				for range 10 {
					c.fencekv("rollout status app/", "", wire.ExitRollout, `(?s)0 of 4 consumers.*crashed \d+ times.*4 consumers of app/ fail.*If you find that the change of app/a `)
					time.Sleep(1700 * time.Millisecond)
				}
				c.fencekv(inStages, "a: good", wire.ExitUsage, "pass --rollout=false once")
				c.fencekv("apply - app/", "a: good", 0, "no rollout, because no consumer that follows app/ stays up")
				time.Sleep(5 * time.Second) // a restart takes four
				c.fencekv("rollout status app/", "", 0, "healthy: 4 of 4")
			})
		})
	}
}

// If this fails, whoever looks at a whole environment waits for a pipeline that has died.
func TestStuckRolloutShowsAbove(t *testing.T) {
	inCompany(t, func(c *company) {
		j := c.launch("apply - app/db/ --stages 1 --unattended=false", "host: new")
		time.Sleep(3 * time.Second)
		j.kill()
		time.Sleep(20 * time.Second)
		c.fencekv("rollout status app/", "", 0, "another rollout is stuck. To see it: fencekv rollout status app/db/")
	})
}
