package rollouts

import (
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, the table of states in DESIGN.md is wrong, and so are status, stages and advice.
func TestJudge(t *testing.T) {
	const healthy, refused = wire.ConsumerHealthy, wire.ConsumerRefused
	var (
		loop       = &failureFacts{crashes: 2, reported: true, late: true, suspected: true}
		oneCrash   = &failureFacts{crashes: 1, reported: true, late: true, suspected: true}
		twoKills   = &failureFacts{crashes: 2}
		threeKills = &failureFacts{crashes: 3}
		ofRollout  = &failureFacts{crashes: 1, hasChange: true, beganWithChange: true}
		earlier    = &failureFacts{crashes: 2, reported: true, hasChange: true}
		explained  = &failureFacts{crashes: 2, reported: true, hasChange: true, beganWithChange: true, explained: true}
	)
	for name, test := range map[string]struct {
		facts facts
		want  verdict
	}{
		"reports health":   {facts{said: healthy}, verdict{state: healthy}},
		"lacks a change":   {facts{said: healthy, behind: true}, verdict{state: wire.ConsumerWaiting}},
		"has stopped":      {facts{said: healthy, end: stopped}, verdict{down: true}},
		"has gone silent":  {facts{said: healthy, end: expired, missed: true}, verdict{state: wire.ConsumerDropped, down: true}},
		"is on probation":  {facts{said: healthy, open: oneCrash, sameKeys: true}, verdict{state: wire.ConsumerTrying}},
		"was deployed":     {facts{said: healthy, open: twoKills, sameKeys: true}, verdict{state: healthy}},
		"dies amid puts":   {facts{said: healthy, open: &failureFacts{crashes: 1, kills: 2}, sameKeys: true}, verdict{state: refused, down: true}},
		"dies silently":    {facts{said: healthy, open: threeKills, sameKeys: true}, verdict{state: refused, down: true}},
		"is up in a loop":  {facts{said: healthy, open: loop, sameKeys: true}, verdict{state: refused, down: true}},
		"has a correction": {facts{said: healthy, open: loop, someMended: true, allMended: true}, verdict{state: healthy}},
		"is down in a loop": {
			facts{said: healthy, end: exited, missed: true, open: loop, sameKeys: true},
			verdict{state: wire.ConsumerLost, down: true},
		},
		"is down in a loop, and one of two suspects has changed": {
			facts{said: refused, end: exited, missed: true, open: loop, someMended: true},
			verdict{state: wire.ConsumerLost, down: true},
		},
		"has died of the rollout, and is back": {
			facts{said: healthy, rollout: true, crashes: []*failureFacts{ofRollout}},
			verdict{state: wire.ConsumerLost},
		},
		"has died without the rollout's change": {
			facts{said: healthy, end: expired, missed: true, rollout: true, endedInRollout: true},
			verdict{state: wire.ConsumerGone, down: true},
		},
		"failed before the rollout": {
			facts{said: healthy, open: earlier, sameKeys: true, rollout: true, crashes: []*failureFacts{earlier}},
			verdict{state: refused, down: true, unrelated: true},
		},
		"fails like the rest of its service": {
			facts{said: healthy, open: explained, sameKeys: true, rollout: true, crashes: []*failureFacts{explained}},
			verdict{state: refused, down: true, unrelated: true},
		},
	} {
		if got := judge(&test.facts); got != test.want {
			t.Errorf("an instance that %s: got %+v, want %+v", name, got, test.want)
		}
	}
}
