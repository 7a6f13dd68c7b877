package cluster

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/records"
	"github.com/fencekv/fencekv/cluster/internal/roster"
	"github.com/fencekv/fencekv/cluster/storage"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/sys/randomid"
	"github.com/fencekv/fencekv/internal/text/shell"
	"github.com/fencekv/fencekv/internal/trouble"
)

// keyFirstMembers is the key of the stable store for the members when this node formed or joined its
// cluster. They are on disk before the cluster ID is. So an identity that names a cluster, beside a
// stable store without them, means that the Raft state was lost. Such a node has forgotten its
// votes, and must not vote again.
const keyFirstMembers = "fencekv/first-members"

// keyFoundingLevel is the key of the stable store for membership.FoundingLevel. A node may restart
// between forming the cluster and founding the store. A directory without it began at level 1.
const keyFoundingLevel = "fencekv/founding-level"

// ErrNotExpected means that an existing cluster does not list this node. The node may have lost
// its data directory, and a wiped node that votes again under its old name would lose acknowledged
// writes. So it gets a new instance ID, which the cluster does not know.
var ErrNotExpected = errors.New("the cluster does not expect this node")

// formation makes the node part of a cluster before Raft starts: it founds one, alone or with its
// peers, or it joins one.
type formation struct {
	cfg      Config
	life     *lifetime.Lifetime
	members  *roster.Membership
	log      hclog.Logger
	troubles *trouble.Set

	identity *Identity // the one on disk; only adopt changes it
}

// planFormation decides how the node becomes part of a cluster. Raft may start once the returned
// function has returned nil.
func planFormation(cfg Config) (func(*formation) error, error) {
	exists, err := raftfix.HasState(cfg.Stores)
	if err != nil {
		return nil, fmt.Errorf("look for raft state: %w", err)
	}
	first, _ := cfg.Stores.Stable.Get([]byte(keyFirstMembers))
	banned := records.CheckBans(cfg.Stores.Stable, cfg.Identity.ClusterID)
	switch {
	case errors.Is(banned, records.Ban{Cause: records.Recovering}): // the rest of the directory may be half written
		return nil, banned
	case exists && cfg.Identity.ClusterID == "":
		return nil, fmt.Errorf("there is raft state but the identity names no cluster: %s", storage.RejoinAdvice)
	case !exists && cfg.Identity.ClusterID != "" && len(first) == 0:
		return nil, fmt.Errorf("the identity names cluster %s but the raft state is gone: %s", cfg.Identity.ClusterID, storage.RejoinAdvice)
	case banned != nil:
		return func(*formation) error { return banned }, nil
	case exists:
		return (*formation).resume, raftfix.CheckTerm(cfg.Stores)
	case cfg.Replica && cfg.Join == "":
		return nil, errors.New("a replica can't found a cluster: give --join with the URL of a member")
	case len(cfg.Expect) > 1:
		return (*formation).formWithPeers, nil
	case cfg.Join != "":
		return (*formation).join, nil
	}
	return (*formation).formAlone, nil
}

// resume continues with the state on disk.
func (f *formation) resume() error {
	var first []string
	if err := records.Load(f.cfg.Stores.Stable, keyFirstMembers, &first); err != nil {
		return err
	}
	f.members.First.Store(&first)
	level := uint64(fsm.Level1)
	if err := records.Load(f.cfg.Stores.Stable, keyFoundingLevel, &level); err != nil {
		return err
	}
	f.members.FoundingLevel.Store(min(level, fsm.KnownLevel()))
	return nil
}

func (f *formation) formAlone() error { return f.found(nil) }

// formWithPeers waits until every expected peer has answered and is as fresh as this node. Then the
// first by name founds the cluster. The others see that it lists exactly their instances, and take
// part. If some peers belong to a cluster already, and it does not list this node, then this node
// may be a wiped one. It can only join as a new member.
func (f *formation) formWithPeers() error {
	names := slices.Sorted(maps.Keys(f.cfg.Expect))
	first := names[0] == f.identity.Name
	joining := false // from then on only the leader's response counts: a peer may list an uncommitted join
	for {
		hellos, err := f.greetAll(names)
		if err != nil {
			return err
		}
		level := fsm.KnownLevel()
		if len(hellos) < len(names)-1 { // a silent peer may have any build
			level = fsm.Level1
		}
		for _, h := range hellos {
			level = min(level, h.Level())
		}
		f.members.FoundingLevel.Store(level)
		pause := 200 * time.Millisecond
		switch formed := findFormed(hellos, f.members.Self); {
		case formed != nil && !joining:
			return f.adopt(formed.ClusterID, formed.Servers)
		case joining || slices.ContainsFunc(hellos, func(h Hello) bool { return h.Unlisted }):
			if done, err := f.joinPeers(hellos); done {
				return err
			}
			joining, pause = true, time.Second
		case first && len(hellos) == len(names)-1:
			return f.found(hellos)
		}
		if !f.life.Pause(pause) {
			return lifetime.ErrStopping
		}
	}
}

// joinPeers asks each peer that has a cluster to add this node. It is done if one does, or all refuse.
//
// It takes a join secret even if the cluster needs none. Otherwise a mistake in the list of peers would
// add a voter to somebody else's cluster.
func (f *formation) joinPeers(hellos []Hello) (done bool, err error) {
	members := slices.DeleteFunc(hellos, func(h Hello) bool { return h.Fresh })
	if len(members) == 0 {
		return false, nil
	}
	if secret, _, err := f.cfg.JoinSecret(); err != nil || secret == "" {
		return true, errors.Join(fmt.Errorf("%w: %s is a member of a cluster that does not list %s; if the data directory of %s was lost, "+
			"remove the old member and start with --join-secret-file, from %s",
			ErrNotExpected, members[0].Name, f.members.Self, f.identity.Name, f.joinSecretCommand()), err)
	}
	var refusals []error
	for _, member := range members {
		url := f.cfg.Expect[member.Name]
		joined, err := f.sendJoin(url)
		if err == nil {
			return true, f.adopt(joined.ClusterID, joined.Servers)
		}
		if refusal := f.explainRefusal(url, err); refusal != nil {
			refusals = append(refusals, refusal)
		} else {
			f.logWait(url, err)
		}
	}
	return len(refusals) == len(members), errors.Join(refusals...)
}

// greetAll returns the hellos of the peers that answered. An error is final: a peer has another name
// than expected.
func (f *formation) greetAll(names []string) ([]Hello, error) {
	var hellos []Hello
	for _, name := range names {
		if name == f.identity.Name {
			continue
		}
		hello, err := f.greet(f.cfg.Expect[name])
		if err != nil {
			f.logWait(name, err)
			continue
		}
		f.troubles.End(trouble.Formation, name)
		// A peer that crashed while it founded this very cluster has its ID and no servers yet.
		founding := hello.ClusterID != "" && hello.ClusterID == f.members.ClusterID()
		switch {
		case hello.Name != name:
			return nil, fmt.Errorf("%w: %s responds as %q, not %q", ErrNotExpected, f.cfg.Expect[name], hello.Name, name)
		case !hello.Fresh && !hello.Unlisted && len(hello.Servers) == 0 && !founding:
			f.log.Debug("peer is between states", "peer", name)
			continue
		}
		hellos = append(hellos, hello)
	}
	return hellos, nil
}

// logWait reports why the node still waits for another one.
func (f *formation) logWait(node string, err error) {
	reason := err.Error()
	if _, stranger := errors.AsType[x509.UnknownAuthorityError](err); stranger {
		reason += "; give its CA with --tls-ca"
	}
	f.troubles.Report(f.log, trouble.Formation, node, "node", node, "reason", reason)
}

// findFormed returns the answer of a peer whose cluster lists this node.
func findFormed(hellos []Hello, self raftfix.ServerID) *Hello {
	for i, h := range hellos {
		if slices.Contains(h.Servers, string(self)) && h.ClusterID != "" {
			return &hellos[i]
		}
	}
	return nil
}

// join asks a member to add this node, until there is an answer.
func (f *formation) join() error {
	for {
		joined, err := f.askJoin()
		if err == nil {
			return f.adopt(joined.ClusterID, joined.Servers)
		}
		if refusal := f.explainRefusal(f.cfg.Join, err); refusal != nil {
			return refusal
		}
		f.logWait(f.cfg.Join, err)
		if !f.life.Pause(time.Second) {
			return lifetime.ErrStopping
		}
	}
}

// explainRefusal returns why the member at url will not add this node, or nil if another attempt may work.
func (f *formation) explainRefusal(url string, err error) error {
	switch refused, ok := errors.AsType[*Error](err); {
	case ok && refused.Reason == Unauthenticated:
		return fmt.Errorf("%s refuses the join secret of this node, which is missing, expired or used: make a new one with %s, and start with --join-secret-file FILE",
			url, f.joinSecretCommand())
	case ok && refused.Reason == Conflict:
		return fmt.Errorf("join %s: %w", url, refused.Err)
	}
	return nil
}

func (f *formation) joinSecretCommand() string {
	return shell.Command("fencekv access join-secret %s FILE", f.identity.Name)
}

// askJoin makes one attempt to join. A node that the cluster lists since an earlier run only asks for the
// members. That run has heard no leader, so its address may have been wrong, and a join can't change it.
func (f *formation) askJoin() (Joined, error) {
	if f.identity.ClusterID == "" {
		return f.sendJoin(f.cfg.Join)
	}
	hello, greetErr := f.greet(f.cfg.Join)
	if greetErr == nil && findFormed([]Hello{hello}, f.members.Self) != nil {
		return Joined{ClusterID: hello.ClusterID, Servers: hello.Servers}, nil
	}
	joined, err := f.sendJoin(f.cfg.Join) // unlike a greeting, it trusts the CA that the join secret names
	if err != nil && greetErr != nil {
		return Joined{}, greetErr // a refusal is not final while the cluster may list this node
	}
	return joined, err
}

func (f *formation) sendJoin(url string) (Joined, error) {
	ctx, cancel := context.WithTimeout(f.life.Ctx, 10*time.Second)
	defer cancel()
	return f.cfg.AskJoin(ctx, url, Joiner{
		Name: f.identity.Name, ServerID: string(f.members.Self), RaftAddress: string(f.members.LocalAddress()),
		KnownLevel: fsm.KnownLevel(), Replica: f.cfg.Replica,
	})
}

func (f *formation) greet(url string) (Hello, error) {
	ctx, cancel := context.WithTimeout(f.life.Ctx, 2*time.Second)
	defer cancel()
	return f.cfg.Greet(ctx, url, f.members.Self)
}

// found writes the first configuration, of this node and its peers. Only one node of a cluster does
// so. The others receive it through the log.
func (f *formation) found(peers []Hello) error {
	servers := []raftfix.Server{{ID: f.members.Self, Address: f.members.LocalAddress()}}
	ids := []string{string(f.members.Self)}
	for _, p := range peers {
		ids = append(ids, p.ServerID)
		servers = append(servers, raftfix.Server{ID: raftfix.ServerID(p.ServerID), Address: raftfix.ServerAddress(p.RaftAddress)})
	}
	id := f.members.ClusterID()
	if id == "" {
		id = randomid.New()
	} else if err := f.checkSameFounders(ids); err != nil {
		return err
	}
	if err := f.adopt(id, ids); err != nil {
		return err
	}
	if err := f.members.Bootstrap(servers); err != nil {
		return fmt.Errorf("found cluster: %w", err)
	}
	f.log.Info("cluster founded", "cluster", id, "servers", len(servers))
	return nil
}

// checkSameFounders lets a node that belongs to a cluster only repeat a founding that it has begun. With other
// nodes it would found a second cluster with the same ID.
func (f *formation) checkSameFounders(founders []string) error {
	var first []string
	if err := records.Load(f.cfg.Stores.Stable, keyFirstMembers, &first); err != nil {
		return err
	}
	sameName := func(a, b string) bool { return NameOf(raftfix.ServerID(a)) == NameOf(raftfix.ServerID(b)) }
	if slices.EqualFunc(first, founders, sameName) {
		return nil
	}
	return fmt.Errorf("this node belongs to cluster %s, but has not heard from its leader yet: "+
		"start it with --join or --peers as before, or with an empty data directory for a new cluster", f.identity.ClusterID)
}

// adopt records on disk that this node belongs to a cluster, and who its members are now.
func (f *formation) adopt(clusterID string, servers []string) error {
	if err := records.Save(f.cfg.Stores.Stable, keyFoundingLevel, f.members.FoundingLevel.Load()); err != nil {
		return err
	}
	if err := records.Save(f.cfg.Stores.Stable, keyFirstMembers, servers); err != nil {
		return err
	}
	if err := f.identity.SetClusterID(f.cfg.Dir, clusterID); err != nil {
		return fmt.Errorf("record cluster ID: %w", err)
	}
	f.members.First.Store(&servers)
	f.members.Cluster.Store(&clusterID)
	f.troubles.EndAll(trouble.Formation)
	return nil
}
