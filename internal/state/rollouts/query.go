package rollouts

import (
	"iter"
	"slices"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Query asks for the status of one prefix.
type Query struct {
	Prefix  string
	MayRead func(key string) bool
	Limit   int  // of the consumers that are listed
	Stages  bool // adds Fleet.Progress
}

// Status returns what the whole Fleet would, but collects only the homes that can make a difference:
//
//  1. Those with a consumer of the prefix.
//  2. If a failure of those has to be explained, all that may have one. Failures are evidence for each other, and
//     share maxComparisons.
//  3. Those that share a service with one of the above. Processes replace each other within a service or a home.
func (q Query) Status(s *fsm.State) *wire.RolloutStatus {
	homes := findHomes(s, q.Prefix)
	homes.choose(func(h *home) bool { return h.follows })
	f := collectFrom(s, homes.entries(s))
	status := q.statusIn(f)
	hasFailures := len(status.Causes) > 0 || len(f.comparisons) > 0
	if hasFailures && homes.choose(func(h *home) bool { return h.mayFail }) {
		return q.statusIn(collectFrom(s, homes.entries(s)))
	}
	return status
}

func (q Query) statusIn(f *Fleet) *wire.RolloutStatus {
	sc := f.newScope(q.Prefix)
	all := sc.judgeAll(f.instances)
	status := sc.status(all, q.MayRead, q.Limit)
	if q.Stages {
		status.Stages = sc.progress(all)
	}
	return status
}

// home sums up the reports under one prefix.
type home struct {
	services map[string]bool
	follows  bool // one names a prefix that overlaps that of the query
	mayFail  bool // one has refused keys, or its process has crashed
	chosen   bool
}

// homeIndex says where the reports of each home are.
type homeIndex struct {
	byName    map[string]*home
	byService map[string][]*home // without the services that are chosen
	ranges    []reportRange      // in order of key
}

// reportRange has the keys above after, and up to last. All reports among them belong to one home.
type reportRange struct {
	home        *home
	after, last string
}

// findHomes has to look at every report, because its key names only one of its layers.
func findHomes(s *fsm.State, prefix string) *homeIndex {
	x := &homeIndex{byName: map[string]*home{}, byService: map[string][]*home{}}
	var previous storedReport
	var h *home
	for e := range s.ScanEntries(wire.RolloutPrefix, "") {
		r, ok := readReport(s, e)
		if !ok {
			continue
		}
		isFirst := h == nil || r.home != previous.home
		if isFirst {
			h = x.beginRange(r.home)
		}
		if isFirst || r.author != previous.author || !slices.Equal(r.Prefixes, previous.Prefixes) {
			x.addService(h, r.serviceOf(r.author))
			h.follows = h.follows || slices.ContainsFunc(r.Prefixes, func(layer string) bool { return overlaps(layer, prefix) })
		}
		if r.State == wire.ConsumerRefused || r.Failed != 0 || endingOf(e.Now).isCrash() {
			h.mayFail = true
		}
		x.ranges[len(x.ranges)-1].last = e.Key
		previous = r
	}
	return x
}

func (x *homeIndex) beginRange(name string) *home {
	if x.byName[name] == nil {
		x.byName[name] = &home{services: map[string]bool{}}
	}
	next := reportRange{home: x.byName[name]}
	if n := len(x.ranges); n > 0 {
		next.after = x.ranges[n-1].last
	}
	x.ranges = append(x.ranges, next)
	return next.home
}

func (x *homeIndex) addService(h *home, service string) {
	if !h.services[service] {
		h.services[service] = true
		x.byService[service] = append(x.byService[service], h)
	}
}

// choose adds the wanted homes, and all that services connect with them. It reports whether any is new.
func (x *homeIndex) choose(wanted func(*home) bool) (added bool) {
	var queue []*home
	for _, h := range x.byName {
		if wanted(h) {
			queue = append(queue, h)
		}
	}
	for ; len(queue) > 0; queue = queue[1:] {
		h := queue[0]
		if h.chosen {
			continue
		}
		h.chosen, added = true, true
		for service := range h.services {
			queue = append(queue, x.byService[service]...)
			delete(x.byService, service)
		}
	}
	return added
}

// entries yields those of the chosen homes, in order of key.
func (x *homeIndex) entries(s *fsm.State) iter.Seq[*fsm.Entry] {
	return func(yield func(*fsm.Entry) bool) {
		for _, r := range x.ranges {
			if !r.home.chosen {
				continue
			}
			for e := range s.Entries(wire.RolloutPrefix, r.after) {
				if e.Key > r.last {
					break
				}
				if !yield(e) {
					return
				}
			}
		}
	}
}
