package access

import (
	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
)

// servingChecker is a Node that may have to refuse all clients.
type servingChecker interface{ CheckServing() error }

var _ servingChecker = (*cluster.Node)(nil)

// CheckServing returns why the node serves no clients, or nil.
func (a *Checker) CheckServing() error {
	if a.serving == nil {
		return nil
	}
	return a.serving.CheckServing()
}

// checkServes is CheckServing for one call. Operators can always look at the node and save its data.
func (a *Checker) checkServes(c *call.Call) error {
	err := a.CheckServing()
	if err == nil || c.Needs == nil || len(c.Needs) == 1 && c.Needs[0].Right&(fsm.RightMetrics|fsm.RightBackup) != 0 {
		return nil
	}
	return err
}
