package doctor

import "github.com/fencekv/fencekv/cmd/fencekv/survey"

const twoClustersAdvice = "Clients that use both can hold the same lock twice. Give them the addresses of one cluster only. " +
	"After `fencekv recover`, keep the recovered node, and stop the old cluster's nodes."

// checkOneCluster looks for a second cluster, even one that hides its status, and for members that could
// become one.
func checkOneCluster(c *Check, f *facts) {
	var nodes []*survey.Node
	for _, n := range f.asked() {
		nodes = append(nodes, n.Node)
	}
	if err := survey.CheckOneCluster(nodes); err != nil {
		c.add(Fail, twoClustersAdvice, "Split: %v.", err)
	}
	for _, n := range f.seen {
		if n.Status.FoundsAlone {
			c.add(Warn, "Give every member --peers, or --join with the URL of another member, and restart it.",
				"%s would found a second cluster if it lost its data.", n)
		}
	}
}
