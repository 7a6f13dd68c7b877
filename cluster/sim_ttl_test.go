package cluster_test

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/fencekv/fencekv/fsm"
)

const (
	ttlPrefix = "tree/ttl/"
	simTTLMs  = 2_000
)

// ttlKeys only get values with a TTL, each from one client.
var ttlKeys = []string{ttlPrefix + "a", ttlPrefix + "b"}

// heartbeat puts key with a TTL, and keeps it for a while by renewals and refreshes. Then it releases the key
// or lets it expire, and writes late with its token.
func (w *simWorld) heartbeat(rng *rand.Rand, name, key string, end time.Time) {
	for n := 0; time.Now().Before(end); n++ {
		id := fmt.Sprint(name, "-", n)
		put := func(attempt string) fsm.Op {
			return &fsm.Acquire{
				Resource: key, Holder: name, LeaseID: "lease" + attempt, TTLMs: simTTLMs, Replace: true,
				Put: &fsm.Put{Key: key, Value: []byte(id)},
			}
		}
		lease, ok := w.send(rng, id, put)
		for beat := 0; ok && lease.LeaseID != "" && beat < 4 && time.Now().Before(end); beat++ {
			w.checkTTLLasts(rng, key, lease)
			time.Sleep(upTo(rng, 1500*time.Millisecond))
			renew := func(string) fsm.Op { return &fsm.Renew{Resource: key, LeaseID: lease.LeaseID} }
			next, answered := w.send(rng, fmt.Sprint(id, "-", beat), pick(rng, []func(string) fsm.Op{renew, renew, put}))
			if !answered || next.LeaseID == "" {
				break
			}
			lease = next
		}
		if !ok || lease.LeaseID == "" {
			time.Sleep(upTo(rng, 500*time.Millisecond))
			continue
		}
		w.endTTL(rng, id, key, lease)
	}
}

// endTTL releases a key or waits for its end. If the store says that it has ended, its token must not write.
func (w *simWorld) endTTL(rng *rand.Rand, id, key string, lease fsm.Decision) {
	if rng.IntN(2) == 0 {
		time.Sleep(simTTLMs*time.Millisecond + upTo(rng, time.Second))
	}
	d, ok := w.send(rng, id+"-free", func(string) fsm.Op { return &fsm.Release{Resource: key, LeaseID: lease.LeaseID} })
	if !ok || d.Code != fsm.Released && d.Code != fsm.NotHolder {
		return
	}
	if _, applied := w.applies(rng, id+"-late", &fsm.Put{Key: key, Value: []byte("late"), Token: lease.Token}); applied {
		w.t.Errorf("token %d has written %s after its TTL had ended", lease.Token, key)
	}
}

// checkTTLLasts checks that a key exists until the deadline that its client was told, unless there was a restore.
func (w *simWorld) checkTTLLasts(rng *rand.Rand, key string, lease fsm.Decision) {
	s, err := w.linearizable(rng)
	if err != nil {
		return
	}
	if floor, _ := s.Floor(); floor > lease.Token || s.ClockMs() >= lease.DeadlineMs {
		return
	}
	w.keptTTLs.Add(1)
	if e, l := s.Entry(key), s.Lifetime(key); e == nil || e.Now.Deleted || l == nil || l.DeadlineMs < lease.DeadlineMs {
		w.t.Errorf("%s was promised until %d, but at %d it is %+v with the lifetime %+v", key, lease.DeadlineMs, s.ClockMs(), e, l)
	}
}

// lockAboveTTLs locks the prefix of the ttlKeys now and then. None of them may block that.
func (w *simWorld) lockAboveTTLs(rng *rand.Rand, end time.Time) {
	for n := 0; time.Now().Before(end); n++ {
		time.Sleep(2*time.Second + upTo(rng, 4*time.Second))
		id := fmt.Sprint("tree-above-", n)
		d, ok := w.send(rng, id, func(attempt string) fsm.Op {
			return &fsm.Acquire{Resource: ttlPrefix, Holder: id, LeaseID: "lease" + attempt, TTLMs: simTTLMs}
		})
		if ok && d.Code == fsm.LockHeld && d.Key != ttlPrefix {
			w.t.Errorf("%s blocks the lock above it", d.Key)
		}
	}
}

// checkTTLs checks that the ttlKeys have no fence, don't outlive their TTL, and don't change under a lock.
func (w *simWorld) checkTTLs(s *fsm.State) {
	for _, key := range ttlKeys {
		e, l, above := s.Entry(key), s.Lifetime(key), s.Fence(ttlPrefix)
		switch exists := e != nil && !e.Now.Deleted; {
		case s.Fence(key) != nil:
			w.t.Errorf("%s has a fence", key)
		case exists != (l != nil), exists && (l.DeadlineMs <= s.ClockMs() || l.DeadlineMs > s.ClockMs()+simTTLMs):
			w.t.Errorf("at %d, %s is %+v with the lifetime %+v", s.ClockMs(), key, e, l)
		case e != nil && above != nil && above.Lock != nil && e.Now.Revision > above.Lock.Revision:
			w.t.Errorf("%s has changed at revision %d, under the lock of revision %d", key, e.Now.Revision, above.Lock.Revision)
		}
	}
}
