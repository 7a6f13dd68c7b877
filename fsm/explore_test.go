package fsm_test

import (
	"flag"
	"fmt"
	"hash/crc32"
	"hash/maphash"
	"math"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fencekv/fencekv/fsm"
)

// The explorer tries every history of a small store, the short ones first. Random histories may miss
// a rare order of events.
//
// Many histories lead to states in which nothing differs but the numbers. place.form writes a state
// without such differences, and the explorer continues from only one place of each form. A bug that
// depends on something that the form leaves out can be missed.

var (
	exploreTime  = flag.Duration("explore.time", 0, "explore each small store for so long; 0 to stop at -explore.depth")
	exploreDepth = flag.Int("explore.depth", 2, "length of the longest histories in the fullest store")
)

// smallStores are what the explorer explores. Each has a key and a prefix that covers it, two request
// IDs for writes, and all commands about locks. The more there is in a store, the shorter are the
// histories that can all be tried.
var smallStores = []smallStore{
	{name: "three workers", workers: 3, deeper: 1},
	{name: "two workers and restores", workers: 2, deeper: 1, restores: true},
	{name: "two workers and access control", workers: 2, deeper: 1, access: true},
	{name: "two workers, keys of leases and restores", workers: 2, deeper: 1, restores: true, level: fsm.Level2},
	{name: "two workers and keys with a TTL", workers: 2, deeper: 1, level: fsm.Level3},
	{name: "two workers, keys with a TTL and restores", workers: 2, restores: true, level: fsm.Level3},
	{name: "the same at the newest level", workers: 2, restores: true, level: fsm.KnownLevel()},
	{name: "everything", workers: 3, restores: true, access: true},
}

// TestEveryShortHistory checks all promises in every state that a short history can reach. If it
// fails, there is an order of events in which a late write gets through, a good one is refused, or a
// request takes effect twice. The output is the shortest such history.
func TestEveryShortHistory(t *testing.T) {
	for _, store := range smallStores {
		t.Run(store.name, func(t *testing.T) {
			x := &explorer{store: store, seed: maphash.MakeSeed()}
			for i := range x.seen {
				x.seen[i].forms = make(map[uint64]struct{})
			}
			x.run(t)
		})
	}
}

type smallStore struct {
	name     string
	workers  int
	deeper   int // how much longer than -explore.depth its histories are
	restores bool
	access   bool // access control is on, and each worker is a principal

	level uint64 // from level 2 on, acquires may carry the key
}

type explorer struct {
	store smallStore
	seed  maphash.Seed
	seen  [256]seenForms

	commands atomic.Int64
	stop     atomic.Bool
	failure  atomic.Pointer[string]
}

// seenForms has the hashes of some of the forms that were seen.
type seenForms struct {
	mu    sync.Mutex
	forms map[uint64]struct{}
}

// isNew reports whether the form of a place is seen for the first time.
func (x *explorer) isNew(form []byte) bool {
	hash := maphash.Bytes(x.seed, form)
	part := &x.seen[hash%uint64(len(x.seen))]
	part.mu.Lock()
	defer part.mu.Unlock()
	_, known := part.forms[hash]
	part.forms[hash] = struct{}{}
	return !known
}

// getsSnapshot reports whether a state is also written to a snapshot and restored. That takes much
// longer than a command, so after the shortest histories only one state in 64 is.
func getsSnapshot(depth int, form []byte) bool {
	return depth <= 3 || *exploreTime > 0 && depth <= 4 || crc32.ChecksumIEEE(form)%64 == 0
}

// path is a history as the numbers of its moves, see place.moves.
type path []byte

// run explores the store, one length of histories after the other.
func (x *explorer) run(t *testing.T) {
	begun := time.Now()
	if *exploreTime > 0 {
		timer := time.AfterFunc(*exploreTime, func() { x.stop.Store(true) })
		defer timer.Stop()
	}
	frontier, states := []path{{}}, 1
	for depth := 1; len(frontier) > 0 && !x.stop.Load() && (*exploreTime > 0 || depth <= *exploreDepth+x.store.deeper); depth++ {
		frontier = x.expand(frontier)
		if failure := x.failure.Load(); failure != nil {
			t.Fatal(*failure)
		}
		states += len(frontier)
		whole := ""
		if x.stop.Load() {
			whole = ", not complete"
		}
		t.Logf("%d commands: %d states, %d decisions, %s%s", depth, states, x.commands.Load(), time.Since(begun).Round(time.Second), whole)
	}
}

// expand returns the histories that are one move longer and lead to new states.
func (x *explorer) expand(frontier []path) (longer []path) {
	const chunk = 64
	found := make([][]path, (len(frontier)+chunk-1)/chunk)
	var next atomic.Int64
	var all sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		all.Go(func() {
			var trail trail
			for {
				i := int(next.Add(1)) - 1
				if i >= len(found) || x.stop.Load() || x.failure.Load() != nil {
					return
				}
				for _, p := range frontier[i*chunk : min(len(frontier), (i+1)*chunk)] {
					found[i] = x.follow(&trail, p, found[i])
				}
			}
		})
	}
	all.Wait()
	for _, some := range found {
		longer = append(longer, some...)
	}
	return longer
}

// trail has the places of the newest history, the first one included. The next history usually
// begins with the same moves.
type trail struct {
	path   path
	places []*place
}

// follow goes to the end of a history, and from there makes each possible move. It appends the longer
// histories that lead to new states.
func (x *explorer) follow(trail *trail, p path, longer []path) []path {
	h := &history{t: stopper{}, silent: true}
	var last []move // the moves after p
	defer func() {
		if failure := recover(); failure != nil {
			x.report(p, last, failure)
		}
	}()
	same := 0
	for same < min(len(p), len(trail.path)) && p[same] == trail.path[same] {
		same++
	}
	if len(trail.places) == 0 {
		trail.places = []*place{x.store.begin()}
	}
	trail.places = trail.places[:same+1]
	for _, number := range p[same:] {
		here := trail.places[len(trail.places)-1]
		trail.places = append(trail.places, here.make(h, here.moves()[number]))
	}
	trail.path = p
	here := trail.places[len(p)]
	for _, last = range here.probes() {
		next := here
		for _, m := range last {
			next = next.make(h, m)
			x.commands.Add(1)
		}
		if next.clock != here.clock {
			next.check(h)
		}
	}
	var form []byte
	for number, m := range here.moves() {
		last = append(last[:0], m)
		next := here.make(h, m)
		x.commands.Add(1)
		if form = next.form(form[:0]); !x.isNew(form) {
			continue
		}
		next.check(h)
		if getsSnapshot(len(p)+1, form) {
			survives(h, next.s)
		}
		if number > math.MaxUint8 {
			panic("a path has no room for so many moves")
		}
		longer = append(longer, append(p[:len(p):len(p)], byte(number)))
	}
	return longer
}

// stopper stops the exploration with a panic, which follow recovers from.
type stopper struct{}

func (stopper) Helper()                           {}
func (stopper) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }

// report keeps the first failure, with the history that leads to it.
func (x *explorer) report(p path, last []move, failure any) {
	h := &history{t: stopper{}}
	here := x.store.begin()
	func() {
		defer func() { _ = recover() }()
		for _, number := range p {
			here = here.make(h, here.moves()[number])
		}
		for _, m := range last {
			here = here.make(h, m)
		}
	}()
	text := fmt.Sprintf("%v\nafter %d commands:", failure, len(h.lines))
	for _, line := range h.lines {
		text += "\n  " + line
	}
	x.failure.CompareAndSwap(nil, &text)
}
