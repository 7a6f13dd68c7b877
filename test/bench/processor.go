package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/bench/fleet"
	"github.com/fencekv/fencekv/test/bench/overload"
)

// processor compares the writes of builds whose nodes have one processor. Unlike in overload, they take turns.
func processor(ctx context.Context, o *options) error {
	builds, err := o.builds(ctx)
	if err != nil {
		return err
	}
	dir, err := scratch(o.data, "credentials")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	keys, err := newCredentials(o.fencekv, dir)
	if err != nil {
		return err
	}
	t := &table{}
	fmt.Fprintf(t, "Writes of 256 bytes over HTTP/1.1, with TLS and credentials. The nodes run on processor %s, and the callers on %s. "+
		"Medians of %d rounds of %s. %s\n\n", o.fleet.nodeCPUs, o.fleet.instanceCPUs, o.rounds, o.duration, machine())
	t.head("nodes", "callers", "build", "writes a second", "this ÷ build", "writes a sync", "nodes' CPU µs", "nodes' % of a core", "slowest ms", "failed")
	for _, size := range o.overload.nodes {
		sized := *o
		sized.nodes, _ = strconv.Atoi(size) // it is one of overloadNodes
		if err := comparePinned(ctx, &sized, keys, builds, t); err != nil {
			return err
		}
	}
	return t.publish(o.reports, "processor")
}

// pinnedBuild is the cluster of one build in the command processor.
type pinnedBuild struct {
	series    // only its runs, with the current number of callers
	cluster   *fencekv
	plan      overload.Plan
	groupSize []float64 // writes that shared a sync of the leader, by run
}

// comparePinned adds the rows for one size of cluster.
func comparePinned(ctx context.Context, o *options, keys *credentials, builds []build, t *table) error {
	var all []*pinnedBuild
	for _, b := range builds {
		own := *o
		own.fencekv = b.binary
		s, err := keys.newFencekv(&own, true)
		if err != nil {
			return err
		}
		defer discard(s)
		s.label = b.name
		pin(s.members, o.fleet.nodeCPUs)
		if err := s.start(ctx); err != nil {
			return err
		}
		plan := overload.Plan{Load: "http", Duration: o.duration, CA: keys.client.CA, Prefix: fleet.InstancePrefix}
		if plan.Secrets, err = s.addServices(ctx, &fleet.Plan{Services: usualServices}); err != nil {
			return err
		}
		all = append(all, &pinnedBuild{cluster: s, plan: plan})
	}
	order := slices.Clone(all)
	for _, callers := range o.callers {
		for _, b := range all {
			b.plan.Callers = callers
			b.runs, b.groupSize = nil, nil
		}
		for range o.rounds {
			for _, b := range order {
				if err := b.addPinnedRun(ctx, o); err != nil {
					return fmt.Errorf("build %s: %w", b.cluster.name(), err)
				}
			}
			slices.Reverse(order)
		}
		for _, b := range all {
			t.row(fmt.Sprint(o.nodes), fmt.Sprint(callers), b.cluster.name(), fmt.Sprintf("%.0f", b.median(perSecond)),
				all[0].showRatio(&b.series, perSecond), fmt.Sprintf("%.1f", median(b.groupSize)), fmt.Sprintf("%.0f", b.median(serverMicros)),
				fmt.Sprintf("%.0f", b.median(func(r result) float64 { return 100 * r.ServerCPU / r.Seconds })),
				fmt.Sprintf("%.0f", b.median(slowest)), failures(&b.series))
		}
	}
	return nil
}

// addPinnedRun connects new callers to the leader, and measures one run.
func (b *pinnedBuild) addPinnedRun(ctx context.Context, o *options) error {
	s := b.cluster
	leader, err := s.leaderURL(ctx)
	if err != nil {
		return err
	}
	b.plan.Endpoints = []string{leader}
	callers, err := o.startCallers(ctx, "load", s.dir, b.plan)
	if callers != nil {
		defer callers.kill()
	}
	if err != nil {
		return err
	}
	syncsBefore, err := s.countSyncs(ctx, leader)
	if err != nil {
		return err
	}
	before, err := usageOf(s.members)
	if err != nil {
		return err
	}
	var tallies []overload.Tally
	if err := callers.exchange(struct{}{}, &tallies); err != nil {
		return err
	}
	after, err := usageOf(s.members)
	if err != nil {
		return err
	}
	callers.kill()
	syncs, err := s.countSyncs(ctx, leader)
	if err != nil {
		return err
	}
	tally := tallies[0]
	if tally.Done == 0 {
		return fmt.Errorf("no write succeeded: %s", tally.Problem)
	}
	found := result{
		Operations: int64(tally.Done), Seconds: o.duration.Seconds(), PerSecond: float64(tally.Done) / o.duration.Seconds(),
		Max: millis(tally.Longest), Errors: int64(tally.Failed), ServerCPU: after.since(before).cpu.Seconds(),
	}
	b.runs = append(b.runs, found)
	b.groupSize = append(b.groupSize, float64(tally.Done)/(syncs-syncsBefore))
	fmt.Fprintf(os.Stderr, "%-8s %d nodes, %3d callers %7.0f/s  %d errors %s\n",
		s.name(), o.nodes, b.plan.Callers, found.PerSecond, tally.Failed, tally.Problem)
	return nil
}

var syncsMetric = regexp.MustCompile(`(?m)^fencekv_log_write_duration_seconds_count\S* (\S+)$`)

// countSyncs returns how many groups of entries a node has written to its log.
func (s *fencekv) countSyncs(ctx context.Context, node string) (float64, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, node+wire.RouteMetrics, nil)
	if err != nil {
		return 0, err
	}
	request.Header.Set("Authorization", "Bearer "+s.secret)
	response, err := s.client.Do(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	metrics, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, err
	}
	found := syncsMetric.FindSubmatch(metrics)
	if found == nil {
		return 0, fmt.Errorf("the metrics don't count the writes of the log: %s", response.Status)
	}
	return strconv.ParseFloat(string(found[1]), 64)
}
