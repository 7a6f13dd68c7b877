package client_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/bubble"
)

// If this fails, a value that kills its canary at once reaches all instances, or a good one never does.
//
// A step is a pause, a statement about a revision with * for a canary's, or the stored state, revision and running one.
func TestProbation(t *testing.T) {
	const tried = "healthy 1, trying 2*, healthy 2*, "
	for name, steps := range map[string]string{
		"it lasts a second":             tried + "900ms, is trying 2 1, 200ms, is healthy 2 2",
		"it begins with the acceptance": "trying 2*, 5s, healthy 2*, 900ms, is trying 2 0, 200ms, is healthy 2 2",
		"other values have none":        "healthy 1, trying 2, healthy 2, 50ms, is healthy 2 2",
		"no difference has none":        "healthy 1, 1s, healthy 2*, 50ms, is healthy 2 2",
		"a refusal is not delayed":      tried + "100ms, refused 2*, 50ms, is refused 2 1, 2s, is refused 2 1",
		"a correction has its own":      tried + "500ms, refused 3*, trying 4*, healthy 4*, 900ms, is trying 4 1, 200ms, is healthy 4 4",
		"so has the next write":         tried + "2s, trying 3*, healthy 3*, 900ms, is trying 3 2, 200ms, is healthy 3 3",
		"the same keys don't move it":   tried + "400ms, healthy 3*, 400ms, healthy 4, 100ms, is trying 4 1, 200ms, is healthy 4 4",
		"new keys don't extend it":      tried + "600ms, trying 3*, healthy 3*, 200ms, is trying 3 1, 300ms, is healthy 3 3",
		"nor do keys that outlast it":   tried + "600ms, trying 3*, 1s, is trying 3 1, healthy 3*, 50ms, is healthy 3 3",
		"released keys end it":          tried + "100ms, trying 3, healthy 3, 50ms, is healthy 3 3",
		"a shutdown doesn't":            tried + "stopping, 900ms, is trying 2 1, 200ms, is healthy 2 2",
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := bubble.Start(t, 1)
				r := c.Connect(client.Config{}).NewReporter(client.ReporterOptions{Prefixes: []string{"web/"}, Stages: true})
				defer r.Close()
				for step := range strings.SplitSeq(steps, ", ") {
					playProbation(t, c, r, step)
				}
			})
		})
	}
}

func playProbation(t *testing.T, c *bubble.Cluster, r *client.Reporter, step string) {
	verb, rest, _ := strings.Cut(step, " ")
	number, isCanary := strings.CutSuffix(rest, "*")
	revision, _ := strconv.ParseUint(number, 10, 64) // only statements have one
	tree := &client.Tree{Revision: revision, Canary: isCanary}
	switch verb {
	case "trying":
		r.Trying(tree)
	case "healthy":
		r.Healthy(tree)
	case "refused":
		r.Refused(tree, errors.New("no"))
	case "stopping":
		r.Stopping()
	case "is":
		_, report := readReport(t, c)
		if got := fmt.Sprint(report.State, " ", report.Revision, " ", report.Running); got != rest || report.HasCheck {
			t.Fatalf("the report is %+v, want %s without a check", report, rest)
		}
	default:
		pause, err := time.ParseDuration(verb)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(pause)
	}
}

// If this fails, a short job holds a good value up, a value that ends a service is released, or an orderly exit counts
// as a crash.
func TestProbationEndsAtClose(t *testing.T) {
	for name, test := range map[string]struct{ ranBefore, panics, passes bool }{
		"a short job":            {passes: true},
		"a job that panics":      {panics: true},
		"a service that returns": {ranBefore: true},
		"a service that panics":  {ranBefore: true, panics: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := bubble.Start(t, 1)
				setMode(t, c, "first")
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
				defer cancel()
				func() {
					defer func() { _ = recover() }()
					r := c.Connect(client.Config{}).NewReporter(client.ReporterOptions{Prefixes: []string{"web/"}, Stages: true})
					defer r.Close()
					if test.ranBefore {
						r.Healthy(&client.Tree{Revision: 1})
					}
					tree := &client.Tree{Revision: 2, Canary: true}
					r.Trying(tree)
					r.Healthy(tree)
					if test.panics {
						panic("a bad value")
					}
				}()
				var stored string
				for event, err := range c.Client().Watch(ctx, wire.RolloutPrefix+"web/"+wire.ConsumerInfix, 1) {
					if err != nil { // the time is over
						break
					}
					for _, change := range event.Changes {
						text, _ := change.Bytes() // a delete has none
						stored += string(text) + change.Reason
					}
				}
				if !strings.Contains(stored, `"trying"`) || strings.Contains(stored, `"running":2`) != test.passes {
					t.Errorf("the store has had the reports %s", stored)
				}
				if strings.Contains(stored, wire.ConsumerStopped) == test.panics {
					t.Errorf("the exit is wrongly taken for orderly, or for a crash: %s", stored)
				}
			})
		})
	}
}
