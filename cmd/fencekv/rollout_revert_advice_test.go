package main

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// mergeDuringOutage leaves a change untested on one of four consumers. Their checks fail for the value "bad".
func (c *company) mergeDuringOutage(value string) (endOutage func()) {
	var isDown atomic.Bool
	c.fencekv("apply - app/", "a: old", 0, "")
	for range 4 {
		c.podWithCheck(func(value string) bool { return !isDown.Load() && value != "bad" })
	}
	isDown.Store(true)
	time.Sleep(time.Minute)
	c.launch("apply - app/ --rollout --stages 1", "a: "+value).ends(wire.ExitRollout, "can't be tested")
	return func() { isDown.Store(false) }
}

// If this fails, on-call gives a bad value to a further consumer, or believes that a working service is down.
func TestStatusWarnsOfBadChangeAfterOutage(t *testing.T) {
	inEmptyCompany(t, func(c *company) {
		c.mergeDuringOutage("bad")()
		time.Sleep(15 * time.Second)
		c.fencekv("rollout status app/", "", wire.ExitRollout, `(?s)still fail in 20 seconds, revert the change.*To continue the rollout when the consumers work again`)
		time.Sleep(30 * time.Second)
		for _, want := range []string{
			`stuck: 0 of 4 consumers healthy with the new values, 1 refused, 3 waiting \(3 work with the previous values\)\n`,
			`refused +none +fails its health check: no database\n(.* waiting, works +app/a \(\d+s ago\): waits for its stage\n){3}`,
			`take it back: fencekv rollout abort app/ --revision \d+ --addr \S+\n` +
				`The health check fails in 1 consumer with the change, and passes in the consumers without the change\n` +
				`The same apply would give the change to further consumers.*\nTo replace the change with a correction: .*\n\z`,
		} {
			c.fencekv("rollout status app/", "", wire.ExitRollout, want)
		}
		c.fencekv("rollout status", "", wire.ExitRollout, `\(3 work with the previous values\)`)
		c.launch("apply - app/ --rollout --stages 1 --take-over", "a: old").ends(0, "4 of 4 consumers healthy")
	})
}

// If this fails, on-call reverts a good change after an outage.
func TestStatusAdvisesGoodChangeAgainAfterOutage(t *testing.T) {
	inEmptyCompany(t, func(c *company) {
		c.mergeDuringOutage("good")()
		time.Sleep(time.Minute)
		c.fencekv("rollout status app/", "", wire.ExitRollout,
			`(?s)1 of 4 consumers healthy, 3 waiting \(3 work with the previous values\).*To continue the rollout: run the same apply again`)
	})
}
