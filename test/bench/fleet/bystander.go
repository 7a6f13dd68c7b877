package fleet

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	writePeriod    = 500 * time.Millisecond
	bystanderPause = 50 * time.Millisecond // after its client has given up
	keysInLayer    = 10
	fillers        = 100 // write the layers at the same time
	maxChanges     = 16  // more than a run has phases
)

// store is what the bystander needs of fencekv or etcd.
type store interface {
	put(ctx context.Context, key, value string, now bool) (revision int64, err error)
	values(ctx context.Context, prefix string) ([][]byte, error)
	// withLock calls work under a lock, with a context that ends when the lock is lost.
	withLock(ctx context.Context, name string, work func(held context.Context)) error
}

// bystander is a program that has nothing to do with the fleet, and should not suffer from it. It holds
// a lock and writes twice a second. It also makes the changes, and lists the instances.
type bystander struct {
	*Plan
	troubles
	store    store
	wanted   int64        // the newest version of a request; owned by respond
	versions chan Request // whose versions are not written yet

	mu         sync.Mutex // guards the fields below
	holds      bool
	lastWrite  time.Time // or the start of the phase
	longestGap time.Duration
	change     change // the newest that was acknowledged
}

type change struct {
	version, revision int64
	at                time.Time
}

func startBystander(ctx context.Context, plan *Plan) (responder, error) {
	s, err := connect(plan, new(dialCounter).from(net.IPv4(127, 2, 0, 1)))
	if err != nil {
		return nil, err
	}
	b := &bystander{Plan: plan, store: s, versions: make(chan Request, maxChanges), lastWrite: time.Now()}
	if err := b.fillLayers(ctx); err != nil {
		return nil, fmt.Errorf("fill the layers: %w", err)
	}
	go b.holdLock(ctx)
	go b.keepWriting(ctx)
	go b.makeChanges(ctx)
	return func(r Request) (Status, error) { return b.respond(ctx, r), nil }, nil
}

func connect(plan *Plan, dial dialFunc) (store, error) {
	if plan.Etcd {
		return newEtcdStore(plan, dial)
	}
	c, err := newFencekvClient(plan, plan.Endpoints, plan.AdminSecret, dial)
	return fencekvStore{c}, err
}

func (b *bystander) fillLayers(ctx context.Context) error {
	layers := []string{baseLayer, StagedLayer}
	for service := range b.Services {
		layers = append(layers, ownLayer(service))
	}
	var writers errgroup.Group
	writers.SetLimit(fillers)
	for n, layer := range layers {
		for k := range keysInLayer {
			writers.Go(func() error {
				_, err := b.store.put(ctx, fmt.Sprintf("%ssetting%d_%d", layer, n, k), "a value of ordinary length", false)
				return err
			})
		}
	}
	return writers.Wait()
}

func (b *bystander) respond(ctx context.Context, r Request) Status {
	if r.Version > b.wanted {
		b.wanted = r.Version
		b.versions <- r
	}
	var listed int
	if r.List {
		listed = b.countListed(ctx)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if r.NewPhase {
		b.lastWrite = time.Now()
		b.longestGap = 0
	}
	s := b.status()
	s.Listed = listed
	s.Holds = b.holds
	s.LongestGap = max(b.longestGap, time.Since(b.lastWrite))
	if b.change.version >= r.Version {
		s.Done = 1
		s.DoneAt = b.change.at
	}
	return s
}

// makeChanges writes the versions in their order, also if one takes longer than its phase.
func (b *bystander) makeChanges(ctx context.Context) {
	for r := range b.versions {
		revision := b.mustPut(ctx, versionKey, strconv.FormatInt(r.Version, 10), r.Now)
		b.update(func() { b.change = change{r.Version, revision, time.Now()} })
	}
}

func (b *bystander) mustPut(ctx context.Context, key, value string, now bool) int64 {
	for {
		revision, err := b.store.put(ctx, key, value, now)
		if err == nil {
			return revision
		}
		b.note(err)
		time.Sleep(bystanderPause)
	}
}

// countListed returns how many instances have shown the store that they have the newest change.
func (b *bystander) countListed(ctx context.Context) (count int) {
	var newest change
	b.update(func() { newest = b.change })
	if newest.version < b.wanted {
		return 0
	}
	prefix, least := InstancePrefix, newest.version
	if b.Follows() {
		prefix, least = wire.RolloutPrefix, newest.revision
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	values, err := b.store.values(ctx, prefix)
	b.note(err)
	for _, value := range values {
		var r record
		if json.Unmarshal(value, &r) == nil && r.Revision >= least && (!b.Health || r.State == wire.ConsumerHealthy) {
			count++
		}
	}
	return count
}

func (b *bystander) holdLock(ctx context.Context) {
	for {
		b.note(b.store.withLock(ctx, "bystander/lock", func(held context.Context) {
			b.update(func() { b.holds = true })
			<-held.Done()
			b.losses.Add(1)
			b.update(func() { b.holds = false })
		}))
		time.Sleep(bystanderPause)
	}
}

func (b *bystander) keepWriting(ctx context.Context) {
	for range time.Tick(writePeriod) {
		b.mustPut(ctx, "bystander/progress", time.Now().String(), false)
		b.update(func() {
			b.longestGap = max(b.longestGap, time.Since(b.lastWrite))
			b.lastWrite = time.Now()
		})
	}
}

func (b *bystander) update(edit func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	edit()
}
