package demo

import (
	"fmt"
	"os"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/internal/sys/datadir"
)

// checkNoneLeftOut refuses to start a part of the cluster in --data, which might never elect a leader.
func (c devConfig) checkNoneLeftOut() error {
	if kept := c.keptNodes(); kept > c.Nodes && !c.isPlain() {
		return c.otherSize(kept)
	}
	return nil
}

// checkNoneAdded refuses further nodes for the cluster in --data. It would not admit them, and their
// directories would then pass for those of members.
func (c devConfig) checkNoneAdded() error {
	kept := c.keptNodes()
	if kept > 0 && kept < c.Nodes && datadir.Summarize(c.nodeData(kept)).ClusterID != "" {
		return c.otherSize(kept)
	}
	return nil
}

// keptNodes returns the highest number of a node in --data, or 0.
func (c devConfig) keptNodes() int {
	if c.Data == "" {
		return 0
	}
	for number := 9; number > 0; number-- {
		if _, err := os.Stat(c.nodeData(number)); err == nil {
			return number
		}
	}
	return 0
}

func (c devConfig) nodeData(number int) string {
	return local.NewNode(fmt.Sprint("n", number), c.Data, "").Data()
}

func (c devConfig) otherSize(kept int) error {
	return fmt.Errorf("%s has the data of %s\nGive --nodes %d, or another directory.", c.Data, term.CountOf(kept, "node"), kept)
}
