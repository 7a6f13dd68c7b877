//go:build linux

package clients

import (
	"testing"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// A follower that is cut off names a revision whose requests the others have forgotten. If this fails,
// it makes the writes of new programs fail, only because it is first in their list.
func TestCutOffFollowerIsFirst(t *testing.T) {
	c := harness.StartApart(t, 3, "--max-requests", "10")
	leader := c.Leader()
	cutOff := c.Others(leader)[0]
	leader.Put(t, "k", "v", nil)
	cutOff.Get(t, "k") // waits until it has that revision
	c.Silence(cutOff)
	for range 20 {
		leader.Put(t, "k", "v", nil)
	}
	harness.Await(t, "the follower to miss the leader", func() bool { return cutOff.Role() == "candidate" })
	program, err := client.New(client.Config{Endpoints: []string{cutOff.URL, leader.URL}})
	if err != nil {
		t.Fatal(err)
	}
	defer program.Close()
	if _, err := program.Put(t.Context(), "new", nil); err != nil {
		t.Error(err)
	}
}
