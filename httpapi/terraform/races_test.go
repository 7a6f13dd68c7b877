package terraform_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/terraform"
	"github.com/fencekv/fencekv/httpapi/wire"
)

var seeds = flag.Uint64("seeds", 6, "how many random histories TestRaces tries")

const resource = "terraform/shop/.state/"

var errLost = errors.New("the node has crashed")

// If this fails, a state can be lost or damaged when requests overlap, come twice or break off. The
// requests take their steps in a random order, on the real state machine. See world.check for what
// must be true after each step.
func TestRaces(t *testing.T) {
	versions := 0
	for seed := range *seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := &world{t: t, random: rand.New(rand.NewPCG(seed, 1)), state: fsm.New(), stored: map[string]bool{}}
			for range 1500 {
				w.step()
			}
			for len(w.running) > 0 {
				w.advance()
			}
			w.checkNoPartIsLeft()
			versions += len(w.stored)
		})
	}
	if versions < 20*int(*seeds) {
		t.Errorf("only %d versions were stored, which proves little", versions)
	}
}

type request func(terraform.Backend)

type world struct {
	t      *testing.T
	random *rand.Rand
	state  *fsm.State
	index  uint64

	sent    []request
	running []func() (struct{}, bool) // each call lets one request take a step

	granted []string        // the IDs of all locks, the newest last
	stored  map[string]bool // the lock ID and contents of all versions
	newest  wire.TerraformVersion
}

func (w *world) step() {
	if len(w.running) > w.random.IntN(4) {
		w.advance()
		return
	}
	if len(w.sent) == 0 || w.random.IntN(3) > 0 {
		w.sent = append(w.sent, w.newRequest())
	}
	i := max(0, len(w.sent)-1-int(w.random.ExpFloat64()*w.random.ExpFloat64())) // sometimes a late copy
	next, stop := iter.Pull(func(yield func(struct{}) bool) {
		pause := func() bool { return yield(struct{}{}) && w.random.IntN(40) > 0 }
		w.sent[i](terraform.Backend{Store: node{w, pause}, Resource: resource, Request: fsm.Request{ID: fmt.Sprint("request", i)}})
	})
	w.t.Cleanup(stop)
	w.running = append(w.running, next)
}

func (w *world) advance() {
	i := w.random.IntN(len(w.running))
	if _, more := w.running[i](); !more {
		w.running = slices.Delete(w.running, i, i+1)
	}
}

func (w *world) newRequest() request {
	ctx, id, earlier := w.t.Context(), "none", w.newest.Version-min(w.newest.Version, w.random.Uint64N(11))
	if len(w.granted) > 0 {
		id = w.granted[len(w.granted)-1]
	}
	switch n := w.random.IntN(100); {
	case n < 25:
		id := fmt.Sprint("run", len(w.sent))
		return func(b terraform.Backend) { b.Lock(ctx, lockDocument(id), fsm.EndlessTTLMs) }
	case n < 29:
		return func(b terraform.Backend) { b.Unlock(ctx, lockDocument(id)) }
	case n < 33:
		return func(b terraform.Backend) { b.Unlock(ctx, nil) }
	case n < 40:
		return func(b terraform.Backend) { b.Rollback(ctx, max(1, earlier), func(int64) error { return nil }) }
	case n < 42:
		return func(b terraform.Backend) { b.Delete(ctx) }
	}
	state := fmt.Sprintf(`{"serial":%d}`, w.random.IntN(30)) // so versions often share their parts
	return func(b terraform.Backend) {
		if _, err := b.Write(ctx, id, []byte(state)); err == nil && !w.stored[id+state] {
			w.t.Errorf("%s of %s was acknowledged, but never stored", state, id)
		}
	}
}

func lockDocument(id string) []byte { return fmt.Appendf(nil, `{"ID":%q,"Who":"me"}`, id) }

// check looks at the store after a decision:
//   - No ID gets the lock twice.
//   - The current state can be read, and so can a random earlier one.
//   - A new version follows the one before, comes from the holder of the lock, and is not a resend.
//   - A rollback is stored once, with a serial above all that are kept.
func (w *world) check(d fsm.Decision) {
	if d.Outcome != fsm.OutcomeApplied {
		return
	}
	if _, id, _ := strings.Cut(d.Holder, ", lock "); d.Code == fsm.Granted {
		if slices.Contains(w.granted, id) {
			w.t.Errorf("%s got the lock twice", id)
		}
		w.granted = append(w.granted, id)
	}
	versions, err := w.direct().History(w.t.Context())
	if errors.Is(err, terraform.ErrNoState) {
		w.newest = wire.TerraformVersion{}
		return
	} else if err != nil {
		w.t.Fatal(err)
	}
	w.read(versions[w.random.IntN(len(versions))])
	v, lock := versions[0], w.state.Fence(resource).Lock
	write := v.LockID + w.read(v)
	switch {
	case v == w.newest:
	case v.Version != w.newest.Version+1:
		w.t.Errorf("version %d follows %d", v.Version, w.newest.Version)
	case lock == nil || !strings.HasSuffix(lock.Holder, " "+v.LockID):
		w.t.Errorf("%s wrote under the lock %+v", v.LockID, lock)
	case w.stored[write]:
		w.t.Errorf("%s was stored twice", write)
	case strings.HasPrefix(v.Reason, "rollback"):
		for _, earlier := range versions[1:] {
			if earlier.Serial >= v.Serial || earlier.LockID == v.LockID {
				w.t.Errorf("the rollback %+v follows %+v", v, earlier)
			}
		}
	}
	w.newest, w.stored[write] = v, true
}

func (w *world) read(v wire.TerraformVersion) string {
	r, err := w.direct().Open(w.t.Context(), v.Version, func(wire.TerraformVersion) error { return nil })
	if err != nil {
		w.t.Fatalf("version %d: %v", v.Version, err)
	}
	got, err := io.ReadAll(r)
	if err != nil || string(got) != fmt.Sprintf(`{"serial":%d}`, v.Serial) {
		w.t.Fatalf("version %d with serial %d is %q: %v", v.Version, v.Serial, got, err)
	}
	return string(got)
}

// checkNoPartIsLeft makes sure that one undisturbed run cleans up after all the others.
func (w *world) checkNoPartIsLeft() {
	b, ctx := w.direct(), w.t.Context()
	b.Unlock(ctx, nil)
	b.Lock(ctx, lockDocument("last"), fsm.EndlessTTLMs)
	if _, err := b.Write(ctx, "last", []byte(`{"serial":99}`)); err != nil {
		w.t.Fatal(err)
	}
	versions, _ := b.History(ctx)
	different, parts := map[string]bool{}, 0
	for _, v := range versions {
		different[w.read(v)] = true
	}
	for e := range w.state.Entries(resource+"parts/", "") {
		if !e.Now.Deleted {
			parts++
		}
	}
	if parts != len(different) {
		w.t.Errorf("%d parts for %d different states", parts, len(different))
	}
}

func (w *world) direct() terraform.Backend {
	return terraform.Backend{Store: node{w, func() bool { return true }}, Resource: resource}
}

// node lets other requests run before and after each command. pause returns false for a crash.
type node struct {
	*world
	pause func() bool
}

func (n node) Read(context.Context) (*fsm.State, error) { return n.state, nil }

func (n node) Propose(_ context.Context, c *fsm.Command) (d fsm.Decision, err error) {
	if err := fsm.Validate(c); err != nil {
		n.t.Fatal(err)
	}
	if !n.pause() {
		return d, errLost
	}
	n.index++
	n.state, d = n.state.Apply(fsm.Position{Index: n.index}, c)
	n.check(d)
	if !n.pause() {
		return fsm.Decision{}, errLost
	}
	return d, nil
}
