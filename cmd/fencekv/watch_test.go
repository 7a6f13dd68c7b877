package main

import (
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/test/kit/bubble"
)

// If this fails, an operator takes an outage for a time without changes, or is warned of every election.
func TestWatchReportsOutage(t *testing.T) {
	t.Parallel()
	const reported = `fencekv: cut off from the cluster, still trying: no response from http.*\nfencekv: in contact with the cluster again, after \w+\n`
	for name, test := range map[string]struct {
		nodes  int
		after  time.Duration // the start of the command
		frozen bool
		want   string
	}{
		"nothing at the address": {1, 0, false, reported},
		"killed":                 {1, time.Second, false, reported},
		"frozen":                 {1, time.Second, true, reported},
		"no majority":            {2, time.Second, false, reported},
		"another leader":         {3, time.Second, false, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := bubble.Start(t, test.nodes)
			leader, output := c.Leader(), make(chan string)
			time.AfterFunc(time.Second-test.after, func() {
				out, _ := runSimulated(t.Context(), c, "", "watch", "--after", "0", "--limit", "1", "--addr", strings.Join(c.Endpoints(), ","))
				output <- out
			})
			<-time.After(test.after)
			if test.frozen {
				leader.Pause(time.Minute)
			} else {
				leader.Kill()
			}
			if <-time.After(time.Minute); !test.frozen {
				leader.Start()
			}
			<-time.After(20 * time.Second)
			simulatedCommands(t, c)("put k v", "", 0, "")
			if out := <-output; !regexp.MustCompile("^" + test.want + "1\tk\t\"v\"\n$").MatchString(out) {
				t.Errorf("%s: got %q", name, out)
			}
		})
	}
}
