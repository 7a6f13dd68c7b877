package survey

import (
	"fmt"
	"strings"

	"github.com/fencekv/fencekv/internal/trouble"
)

// CheckOneCluster returns an error that lists the addresses by cluster, if there are several.
func CheckOneCluster(nodes []*Node) error {
	var groups []string
	groupOf := map[string]int{}
	for _, n := range nodes {
		if i, known := groupOf[n.Store]; known {
			groups[i] += ", " + n.Address
		} else if n.Store != "" {
			groupOf[n.Store], groups = len(groups), append(groups, n.Address)
		}
	}
	if len(groups) < 2 {
		return nil
	}
	return fmt.Errorf("the nodes are %d different clusters: one at %s", len(groups), strings.Join(groups, "; one at "))
}

// Split returns what the node itself says about a second cluster, or nothing.
func (n *Node) Split() string {
	if n.Status == nil {
		return ""
	}
	for _, t := range n.Status.Troubles {
		if trouble.IsSplit(t.Kind) {
			return t.Message
		}
	}
	return ""
}
