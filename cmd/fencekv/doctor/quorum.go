package doctor

import (
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/sys/platform"
	"github.com/fencekv/fencekv/internal/trouble"
)

func checkQuorum(c *Check, f *facts) string {
	var voters, answer, ready, lost int
	var leader string
	for _, n := range f.nodes {
		if n.Member == nil || !n.Member.Voter {
			continue
		}
		voters++
		if n.Err == nil {
			answer++
		}
		if n.ready {
			ready++
		}
		if n.Status != nil && hasLostFiles(n) {
			lost++
		}
		if n.ready && n.Status != nil {
			leader = n.Status.LeaderName
		}
	}
	majority := voters/2 + 1
	intact := answer - lost
	if answer < majority { // if there are commits, the silent voters are only out of reach from here
		intact = voters - lost
	}
	missed := missedMoves(f)
	switch {
	case !f.commits() && slices.ContainsFunc(f.seen, hasLostFiles): // other advice could end the last copy of the data
		c.add(Fail, "Back up now, and restart no node before that.", "The cluster commits no writes: see troubles.")
	case !f.commits() && len(missed) > 0:
		for _, finding := range missed {
			c.add(Fail, moveAdvice, "No leader: %s.", finding)
		}
	case !f.commits() && slices.ContainsFunc(f.seen, func(n node) bool { return n.Split() != "" }):
		c.add(Fail, "", "The cluster commits no writes: see troubles.")
	case voters == 0:
		c.add(Fail, "", "The members are unknown, because no node lists them.")
	case !f.commits() && answer < majority:
		c.add(Fail, "Bring the missing voters back with their data. If they run, ask them too: they may only be cut off from here. Use `fencekv recover` only if their data is lost for good.",
			"No quorum: reached %d of %d voters, and writes need %d.", answer, voters, majority)
	case !f.commits() && !slices.ContainsFunc(f.seen, func(n node) bool { return n.Status.LeaderName != "" }):
		c.add(Fail, "An election takes seconds, so try again. Then check that the nodes reach each other's --raft ports. "+moveAdvice,
			"No leader: the voters run, but most of them don't reach each other, or can't vote.")
	case !f.commits():
		c.add(Fail, "An election takes seconds, so try again. Then check that the nodes reach each other's --raft ports, and that their disks work.",
			"The cluster commits no writes, although it has a leader.")
	case lost > 0 && intact < majority:
		c.add(Fail, "Back up now, and restart no node before that.",
			"The cluster refuses changes. Voters that have their files: %d of %d, and changes need %d.", intact, voters, majority)
	case lost > 0:
		c.add(Warn, "Stop no other node until all voters have their files.",
			"Writes work. Voters that have their files: %d of %d, and changes need %d.", intact, voters, majority)
		f.firewalled = answer < majority
	case answer < majority:
		c.add(Warn, "A firewall may let you reach only a load balancer. To check all nodes, run doctor on the machine of one of them.",
			"Writes work, so the cluster has a quorum. But only %d of %d voters can be asked from here.", answer, voters)
		f.firewalled = true
	case ready < voters:
		c.add(Warn, "Stop no other node until all are ready.",
			"Writes work. Ready voters: %d of %d, and writes need %d.", ready, voters, majority)
	case voters < 3:
		c.add(Warn, "For production, run three nodes. Add them with `fencekv serve --join`.",
			"With fewer than 3 voters, any failure stops all writes.")
		f.needs(addMember, wholeStore)
	}
	for _, n := range f.asked() {
		explainNode(c, f, n)
	}
	checkOneCluster(c, f)
	return fmt.Sprintf("All %d voters are ready, and %s leads.", voters, leader)
}

func hasLostFiles(n node) bool {
	return slices.ContainsFunc(n.Status.Troubles, func(t wire.Trouble) bool { return t.Kind == trouble.FilesLost.Name })
}

const moveAdvice = "If their addresses have changed, restart all nodes with a --peers that names the new ones."

// missedMoves says which nodes run at another Raft address than some other node believes.
func missedMoves(f *facts) (findings []string) {
	addressOf := func(id string, knownBy node) string {
		for _, m := range knownBy.Status.Members {
			if m.ServerID == id {
				return m.RaftAddress
			}
		}
		return ""
	}
	for _, n := range f.seen {
		own := addressOf(n.Status.ServerID, n)
		for _, other := range f.seen {
			if believed := addressOf(n.Status.ServerID, other); own != "" && believed != "" && believed != own {
				findings = append(findings, fmt.Sprintf("%s runs at %s, but %s looks for it at %s", n, own, other, believed))
				break
			}
		}
	}
	return findings
}

// explainNode says why a node did not show its status, or does not count for the quorum.
func explainNode(c *Check, f *facts, n node) {
	who := n.String()
	if n.Name != "" && n.Address != "" {
		who += " at " + n.Address
	}
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](n.Err)
	switch {
	case n.Err != nil && n.Address == "":
		c.add(Warn, "Check that all nodes run, and name them in --addr.", "Can't ask %s: only its Raft address is known, %s.", n, n.Member.RaftAddress)
	case untrusted:
		c.add(Warn, "", "%s can't be asked: see certificates.", who)
	case n.Err != nil && n.Member == nil:
		c.add(Warn, "Check the address, and that the node runs. --addr can name several nodes.", "Can't ask %s: %v.%s", who, n.Err, guessOwner(f))
	case n.Err != nil && f.firewalled:
		c.add(Warn, "", "Can't ask %s: %v.", who, n.Err)
	case errors.Is(n.Err, platform.ErrRefused):
		c.add(Warn, fmt.Sprintf("Start %s. The end of its log says why it stopped.", n), "%s refuses connections.", who)
	case n.Err != nil:
		c.add(Warn, fmt.Sprintf("Check the machine of %s and the network to it. If its process hangs, restart it.", n),
			"Can't ask %s: %v.", who, n.Err)
	case n.Status == nil && n.Withheld:
		c.add(Warn, "Name every node in --addr, or use https with --cacert.",
			"Your credential was not sent to %s, because only another node vouches for that address.", who)
	case n.Status == nil && n.ready:
		c.add(Warn, `Give --auth-token-file a valid credential with the right "metrics".`, "%s is ready, but does not show you its status.", n)
	case n.Status == nil:
		c.add(Warn, "Start all other nodes. On a node's machine, `fencekv doctor --data DIR` needs neither a leader nor a credential.",
			`%s is not ready and hides its status. It has found no leader since its start, or you lack the right "metrics".`, n)
	case !hasFormed(n.Status):
		c.add(Warn, "Its log says what it waits for.", "%s has not formed or joined a cluster yet.", who)
	case n.Member == nil && slices.ContainsFunc(f.seen, func(o node) bool { return o.Member != nil && o.Status.ClusterID != n.Status.ClusterID }):
		c.add(Fail, twoClustersAdvice, "%s belongs to another cluster.", who)
	case n.Member == nil:
		c.add(Warn, "Take it out of --addr, or let it join.", "%s is not a member.", who)
		f.needs(addMember, wholeStore)
	case !n.Member.Voter && !n.Member.Replica:
		c.add(Warn, "A new node gets its vote once it has caught up.", "%s has no vote yet.", n)
	}
}

// guessOwner names the members that a stray address may belong to. A member's new address is on record
// only once it has run there.
func guessOwner(f *facts) string {
	var silent []string
	for _, n := range f.nodes {
		if n.Member != nil && n.Err != nil {
			silent = append(silent, n.Name)
		}
	}
	if len(silent) == 0 {
		return ""
	}
	return " It may be the new address of " + strings.Join(silent, " or ") + "."
}

// checkLag relies on the probe: a ready node has applied all that was committed when it was asked.
// Indexes can't decide, because in a busy cluster they differ from one answer to the next.
func checkLag(c *Check, f *facts) string {
	if len(f.seen) > 0 && !f.commits() {
		c.add(Warn, "", "Can't be measured while the cluster commits nothing.")
		return ""
	}
	var committed uint64
	for _, n := range f.seen {
		if n.Member != nil {
			committed = max(committed, n.Status.CommitIndex, n.Status.AppliedIndex)
		}
	}
	for _, n := range f.seen {
		switch s := n.Status; {
		case n.ready || n.Member == nil:
		case s.LeaderName == "":
			c.add(failIf(!n.Member.Replica), fmt.Sprintf("Check the network between %s (%s) and the --raft ports of the others, in both directions.", n, n.Member.RaftAddress),
				"%s is cut off from the leader. Entries behind: %d.", n, committed-s.AppliedIndex)
		default:
			c.add(Warn, "That is normal after a start. If it lasts, check the node's disk, CPU and network.",
				"%s did not catch up within 2s. Entries behind: %d.", n, committed-s.AppliedIndex)
		}
	}
	return "Every node is up to date."
}
