package coarse

import (
	"testing"
	"testing/synctest"
	"time"
)

// If this fails, each check wakes an idle node by itself, or a timeout that counts such waits is wrong.
func TestLoopsWakeTogetherAndKeepTheirPace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		origin := time.Now()
		if got := Wait(Grain / 5); got != Grain/5 {
			t.Errorf("a wait of %s became %s", Grain/5, got)
		}
		for _, every := range []time.Duration{Grain, 2 * Grain, time.Second} {
			for late := time.Duration(0); late < Grain; late += 7 * time.Millisecond {
				time.Sleep(late)
				began := time.Now()
				for round := range time.Duration(20) {
					time.Sleep(Wait(every))
					offBy := time.Since(began) - (round+1)*every
					if time.Since(origin)%Grain != 0 || offBy.Abs() > Grain/2 {
						t.Fatalf("wait %d of %s ended at %s, off by %s", round, every, time.Since(origin), offBy)
					}
					time.Sleep(time.Millisecond) // the check
				}
			}
		}
	})
}
