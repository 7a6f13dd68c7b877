package cluster_test

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/fencekv/fencekv/fsm"
)

// The only slot of the registrants, and the key that ends with its lease.
const (
	livePrefix = "tree/live/"
	liveSlot   = livePrefix + "0/"
	liveKey    = liveSlot + "owner"
)

// registrant takes the slot with its key, again and again. It may confirm the grant. It releases the lease
// or lets it lapse, and updates the key whether or not the lease has ended.
func (w *simWorld) registrant(rng *rand.Rand, name string, end time.Time) {
	for n := 0; time.Now().Before(end); n++ {
		id := fmt.Sprint(name, "-", n)
		grant, ok := w.send(rng, id, func(attempt string) fsm.Op {
			return &fsm.Acquire{
				Resource: livePrefix, Slots: 1, Holder: id, LeaseID: "lease" + attempt, TTLMs: 1_000, WaitMs: 2_000,
				Put: &fsm.Put{Key: liveKey, Value: []byte(id)},
			}
		})
		time.Sleep(time.Duration(rng.IntN(2_000)) * time.Millisecond)
		if !ok || grant.Code != fsm.Granted {
			continue
		}
		if rng.IntN(2) == 0 {
			w.send(rng, id+"-confirm", func(string) fsm.Op { return &fsm.Renew{Resource: grant.Resource, LeaseID: grant.LeaseID} })
		}
		w.send(rng, id+"-update", func(string) fsm.Op { return &fsm.Put{Key: liveKey, Value: []byte(id), Token: grant.Token} })
		if rng.IntN(2) == 0 {
			w.send(rng, id+"-free", func(string) fsm.Op { return &fsm.Release{Resource: grant.Resource, LeaseID: grant.LeaseID} })
		}
	}
}

// checkLiveKey checks that the key exists exactly while the slot is held, and names its holder. If that
// has waited, the key appears only with its first sign of life.
func (w *simWorld) checkLiveKey(state *fsm.State) {
	holder, value := deleted, deleted
	e := state.Entry(liveKey)
	if e != nil {
		value = textOf(e.Now)
	}
	if f := state.Fence(liveSlot); f != nil && f.Lock != nil {
		updated := e != nil && e.Now.RequestID == f.Lock.Holder+"-update"
		if !state.LeaseKeyOf(f).Pending || f.Lock.RenewID != "" || updated {
			holder = f.Lock.Holder
		}
	}
	if holder != value {
		w.t.Errorf("at revision %d, the holder of the slot is %s and its key says %s", state.Revision(), holder, value)
	}
}
