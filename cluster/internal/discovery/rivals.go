package discovery

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/internal/machine"
	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/records"
	"github.com/fencekv/fencekv/cluster/internal/roster"
	"github.com/fencekv/fencekv/internal/state/storeid"
	"github.com/fencekv/fencekv/internal/trouble"
)

const (
	askConfiguredEvery = time.Second
	askMembersEvery    = 10 * time.Second
	askLimit           = 2 * time.Second
)

// Standing says whether a node may serve, as far as other clusters are concerned.
type Standing int32

// The standings.
const (
	Clear     Standing = iota
	Unchecked          // it has just started, and is asking at its URLs
	Stray              // it is a cluster of one, and another cluster has responded at one of its URLs
)

// Rivals looks for another cluster where this one should be, because both would grant the same locks.
// A cluster of one stops serving if it finds one. A larger cluster only reports it. DESIGN.md has the rules.
type Rivals struct {
	Life     *lifetime.Lifetime
	Members  *roster.Membership
	Store    *machine.Store
	Stable   raftfix.StableStore
	StoreAt  func(ctx context.Context, url string) (string, error) // empty if the node there has no cluster
	URLs     []string                                              // of other nodes in the configuration, sorted
	Log      hclog.Logger
	Troubles *trouble.Set

	standing atomic.Int32

	// Owned by Open, and then by Run.
	known   records.Rivals
	unsaved bool
}

// Standing returns whether the node may serve.
func (r *Rivals) Standing() Standing { return Standing(r.standing.Load()) }

// Open reads what earlier runs have found. Call it before Raft starts, so that the node serves nobody
// before it has asked.
func (r *Rivals) Open() error {
	if err := r.known.Load(r.Stable); err != nil {
		return err
	}
	before := len(r.known.Foreign)
	r.known.Foreign = slices.DeleteFunc(r.known.Foreign, func(url string) bool { return !slices.Contains(r.URLs, url) })
	r.unsaved = len(r.known.Foreign) < before
	if r.known.Recovered && len(r.URLs) > 0 {
		r.acceptURLs()
	}
	if len(r.doubtfulURLs()) > 0 {
		r.standing.Store(int32(Unchecked))
	}
	return nil
}

// Run checks the configured URLs until the node stops.
func (r *Rivals) Run() {
	for {
		if r.isAlone() && len(r.known.Foreign) == 0 {
			r.askConfigured()
		}
		if r.Life.Ctx.Err() != nil {
			return
		}
		if len(r.Members.Servers()) > 1 { // a node may also have joined during the questions
			r.acceptURLs()
		}
		r.publish()
		if r.unsaved {
			r.unsaved = r.known.Save(r.Stable) != nil // only a full disk leaves the node running
		}
		if !r.Life.PauseAbout(askConfiguredEvery) {
			return
		}
	}
}

func (r *Rivals) isAlone() bool {
	servers := r.Members.Servers()
	return len(servers) == 1 && servers[0].ID == r.Members.Self
}

func (r *Rivals) doubtfulURLs() []string {
	return slices.DeleteFunc(slices.Clone(r.URLs), func(url string) bool { return slices.Contains(r.known.Own, url) })
}

// acceptURLs notes that the configuration describes this cluster, whoever responds at its URLs later.
func (r *Rivals) acceptURLs() {
	if len(r.doubtfulURLs()) > 0 {
		r.known, r.unsaved = records.Rivals{Own: r.URLs}, true
		r.Troubles.EndAll(trouble.Formation)
		r.Troubles.EndAll(trouble.Stray)
	}
}

func (r *Rivals) askConfigured() {
	urls := r.doubtfulURLs()
	for i, found := range r.ask(urls) {
		r.Troubles.Check(r.Log, trouble.Formation, urls[i], found.err)
		if found.foreign {
			r.known.Foreign, r.unsaved = append(r.known.Foreign, urls[i]), true
		}
	}
}

func (r *Rivals) publish() {
	if len(r.known.Foreign) == 0 {
		r.standing.Store(int32(Clear))
		return
	}
	r.standing.Store(int32(Stray))
	r.Store.Changes.Wake() // watches end when they look again
	r.Troubles.EndAll(trouble.Formation)
	r.Troubles.Report(r.Log.With("advice", trouble.Stray.Advice), trouble.Stray, "", "url", r.known.Foreign[0])
}

// WatchMembers reports other clusters at the URLs of members while this node leads, until it stops. Nobody
// else can notice a member that was installed again without --peers or --join.
func (r *Rivals) WatchMembers() {
	var reported []string
	for r.Life.Pause(askMembersEvery) {
		var urls, foreign []string
		for _, s := range r.Members.Servers() {
			m := r.Store.Head.Load().Member(raftfix.NameOf(s.ID))
			if r.Members.Leads() && s.ID != r.Members.Self && m != nil && m.HTTPAddress != "" {
				urls = append(urls, m.HTTPAddress)
			}
		}
		for i, found := range r.ask(urls) {
			if found.foreign {
				foreign = append(foreign, urls[i])
				r.Troubles.Report(r.Log, trouble.OtherCluster, urls[i], "url", urls[i])
			}
		}
		for _, url := range reported {
			if !slices.Contains(foreign, url) {
				r.Troubles.End(trouble.OtherCluster, url)
			}
		}
		reported = foreign
	}
}

// sighting says who has responded at a URL.
type sighting struct {
	foreign bool
	err     error
}

// ask asks at all URLs at once.
func (r *Rivals) ask(urls []string) []sighting {
	ctx, cancel := context.WithTimeout(r.Life.Ctx, askLimit)
	defer cancel()
	all := make([]sighting, len(urls))
	var asking sync.WaitGroup
	for i, url := range urls {
		asking.Go(func() {
			store, err := r.StoreAt(ctx, url)
			all[i] = sighting{store != "" && store != storeid.Of(r.Members.ClusterID()), err}
		})
	}
	asking.Wait()
	return all
}
