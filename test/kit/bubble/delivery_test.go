package bubble_test

import (
	"encoding/json"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/bubble"
)

// followMode starts a consumer of web/, which refuses the mode "bad", and needs a second for the mode "slow".
func followMode(t *testing.T, kv *client.Client) *atomic.Value {
	type settings struct{ Mode string }
	mode := new(atomic.Value)
	config, err := client.FollowConfig(t.Context(), kv, client.ConfigOptions[settings]{
		Layers: []string{"web/"}, OnError: func(error) {},
		Check: func(s *settings) error {
			switch mode.Store(s.Mode); s.Mode {
			case "bad":
				return errors.New("bad")
			case "slow":
				time.Sleep(time.Second)
			}
			return nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(config.Close)
	return mode
}

func putModeNow(t *testing.T, c *bubble.Cluster, mode string) (revision uint64) {
	t.Helper()
	written, err := c.Client().Put(t.Context(), "web/mode", []byte(mode), client.Now())
	if err != nil {
		t.Fatal(err)
	}
	return written.Revision
}

// If this fails, the reports of a fleet delay its change, or a correction or a refusal waits for them.
func TestFleetGetsChangeBeforeItReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, moment, wave = 300, 20 * time.Millisecond, 120 * time.Millisecond
		c := bubble.Start(t, 1)
		putModeNow(t, c, "first")
		var modes []*atomic.Value
		for range size {
			modes = append(modes, followMode(t, c.Connect(client.Config{})))
		}
		change := func(mode string) (revision uint64) {
			t.Helper()
			revision = putModeNow(t, c, mode)
			time.Sleep(moment)
			for _, has := range modes {
				if has.Load() != mode {
					t.Fatalf("a consumer has %v, want %s", has.Load(), mode)
				}
			}
			return revision
		}
		reported := func(state string, revision uint64) (count int) {
			for key, err := range c.Client().All(t.Context(), wire.RolloutPrefix+"web/"+wire.ConsumerInfix, client.Values()) {
				var r wire.ConsumerReport
				text, valueErr := key.Bytes()
				if err := errors.Join(err, valueErr, json.Unmarshal(text, &r)); err != nil {
					t.Fatal(err)
				}
				if r.State == state && r.Revision >= revision {
					count++
				}
			}
			return count
		}

		time.Sleep(10 * time.Second)
		revision := change("second")
		if early := reported(wire.ConsumerHealthy, revision); early > size/2 {
			t.Errorf("%d consumers have reported at once", early)
		}
		time.Sleep(time.Second)
		if all := reported(wire.ConsumerHealthy, revision); all != size {
			t.Errorf("%d consumers have reported after a second, want %d", all, size)
		}

		change("third")
		change("correction")

		// A crash with the next write must not count against the one whose report still waits.
		time.Sleep(10 * time.Second)
		revision = change("fourth")
		time.Sleep(wave)
		change("slow")
		if known := reported(wire.ConsumerHealthy, revision) + reported(wire.ConsumerTrying, revision); known != size {
			t.Errorf("%d consumers use new values, although the store lacks their last report", size-known)
		}

		time.Sleep(10 * time.Second)
		if all := reported(wire.ConsumerRefused, change("bad")); all != size {
			t.Errorf("%d consumers have reported their refusal at once, want %d", all, size)
		}
	})
}

// If this fails, a fleet needs a handshake for each consumer at the moment when its node dies.
func TestFailoverNeedsNoDial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 3)
		putModeNow(t, c, "first")
		d, leader := &countingDialer{cluster: c}, c.Leader()
		others := c.Others(leader)
		mode := followMode(t, c.Connect(client.Config{Endpoints: []string{leader.URL, others[0].URL, others[1].URL}, Dial: d.dial}))
		time.Sleep(6 * time.Minute) // both ends would have closed an ordinary link
		if dials := d.dials.Swap(0); dials != 2 {
			t.Errorf("%d dials in six minutes, want the link and its standby", dials)
		}

		leader.Kill()
		putModeNow(t, c, "second")
		time.Sleep(10 * time.Second)
		if dials := d.dials.Swap(0); dials != 0 || mode.Load() != "second" {
			t.Errorf("after the failover, it has %v and has dialed %d times", mode.Load(), dials)
		}
		time.Sleep(2 * time.Minute)
		if dials := d.dials.Swap(0); dials != 1 {
			t.Errorf("%d dials for the next standby, want 1", dials)
		}
	})
}

// If this fails, a fleet keeps dialing a node that is down, although it doesn't need that node.
func TestStandbyBacksOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 3)
		putModeNow(t, c, "first")
		d, leader := &countingDialer{cluster: c}, c.Leader()
		down := c.Others(leader)[0]
		down.Kill()
		followMode(t, c.Connect(client.Config{Endpoints: []string{leader.URL, down.URL}, Dial: d.dial}))
		time.Sleep(5 * time.Minute)
		if dials := d.dials.Load(); dials < 3 || dials > 5 {
			t.Errorf("%d dials in five minutes, want the link and two to four attempts at a standby", dials)
		}
	})
}
