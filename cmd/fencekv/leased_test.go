package main

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/bubble"
)

// If this fails, live servers under a prefix keep a bad rollout from being undone, are lost in the undo, or
// count as its keys.
func TestRolloutBesideServers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 1)
		fencekv := simulatedCommands(t, c)
		fencekv("apply - app/", "name: old", 0, "")
		fencekv("put app/live/a 1 --ttl 1h", "", 0, "")
		trees := c.Connect(client.Config{}).Follow(t.Context(), "app/", client.KeepLeased(nil), client.Report(func(tree *client.Tree) error {
			if string(tree.Keys["app/name"].Value) != "bad" {
				return nil
			}
			time.Sleep(5 * time.Second)
			return errors.New("it doesn't start")
		}))
		go trees(func(*client.Tree, error) bool { return t.Context().Err() == nil })
		time.Sleep(time.Second)
		fencekv("apply - app/ --rollout --prune", "name: good", 0, "rolled out: 1 of 1")
		fencekv("get "+rollouts.RecordKey("app/"), "", 0, `"keys":1\b`)
		fencekv("put app/live/b 2 --ttl 2s", "", 0, "")
		fencekv("apply - app/ --rollout --prune", "name: bad", wire.ExitRollout, "rolled back: 1 of 1")
		fencekv("get app/name", "", 0, "^good")
		fencekv("get app/live/a --meta", "", 0, "expires")
	})
}
