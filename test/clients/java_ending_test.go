//go:build linux

package clients

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, stopping a JVM undoes a good rollout, or a crash lets a bad one pass.
func endJava(t *testing.T) {
	node := harness.Start(t, 1).Nodes[0]
	for _, ending := range []string{"signal", "signal-while-trying", "exit", "exception"} {
		t.Run(ending, func(t *testing.T) {
			status := func() wire.RolloutStatus {
				return harness.Decode[wire.RolloutStatus](t, node.Send(t, "GET", wire.RouteRollouts+"/"+ending+"/", nil, nil))
			}
			node.Send(t, "PUT", wire.RouteKV+"/"+ending+"/a", nil, nil)
			cmd := java(t, []string{"FENCEKV_ADDR=" + node.URL}, "io.fencekv.EndingProgram", ending+"/")
			cmd.Stderr = t.Output()
			stdin, err := cmd.StdinPipe()
			if err := errors.Join(err, cmd.Start()); err != nil {
				t.Fatal(err)
			}
			harness.Await(t, "both consumers are healthy", func() bool { return status().Counts.Healthy == 2 })
			if ending == "signal-while-trying" {
				putAsPart(t, node, ending+"/", "b", "")
				harness.Await(t, "the canary tries the change", func() bool { return status().Counts.Trying == 1 })
			}
			orderly := 0
			if strings.HasPrefix(ending, "signal") {
				orderly = 2
				err = cmd.Process.Signal(syscall.SIGTERM)
			} else {
				err = stdin.Close()
			}
			if err != nil {
				t.Fatal(err)
			}
			_ = cmd.Wait() // no ending has the exit code 0
			history := node.Send(t, "GET", "/v1/history?leased=true&prefix="+wire.RolloutPrefix+ending+"/", nil, nil)
			if got := strings.Count(string(history.Body), wire.ConsumerStopped); got != orderly {
				t.Errorf("%d consumers have ended in an orderly way, want %d", got, orderly)
			}
		})
	}
}
