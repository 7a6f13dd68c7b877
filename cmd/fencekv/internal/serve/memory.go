package serve

import (
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/internal/trouble"
)

const memoryCheckInterval = 30 * time.Second

// memoryFit compares the size of the store with a node's memory.
type memoryFit struct {
	available int64  // bytes of memory; 0 if not known
	given     *int64 // the node's --max-size, if any
}

// supervise reports while the store can outgrow the node, until the node ends.
func (f memoryFit) supervise(node *cluster.Node, log hclog.Logger) {
	stored := func() int64 {
		state, _ := node.Stale()
		return state.Counts().Bytes
	}
	for {
		node.Troubles().Check(log, trouble.Memory, "", f.check(node.Settings().MaxSize, stored))
		select {
		case <-node.Done():
			return
		case <-time.After(memoryCheckInterval):
		}
	}
}

// check takes the cluster's limit, and a function that returns the bytes in the store.
//
// The limit alone proves no mistake. By default it follows the memory of the node that bootstrapped
// the cluster, and a smaller node serves well as long as the store is small.
func (f memoryFit) check(limit int64, stored func() int64) error {
	if f.available <= 0 {
		return nil
	}
	// Systems report less than a machine has, and operators round. Neither deserves a warning.
	tolerated := cli.StoreSizeFor(f.available + f.available/6)
	fits := fmt.Sprintf("%d MiB of memory are enough for %d MiB", f.available>>20, cli.StoreSizeFor(f.available)>>20)
	switch {
	case f.given != nil && *f.given > tolerated:
		return fmt.Errorf("--max-size is %d MiB, but %s", *f.given>>20, fits)
	case limit > tolerated && stored() > tolerated:
		return fmt.Errorf("the cluster's --max-size is %d MiB, but %s, and the store already holds more", limit>>20, fits)
	}
	return nil
}
