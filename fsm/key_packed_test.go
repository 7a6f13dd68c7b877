package fsm_test

import (
	"bytes"
	"fmt"
	"math"
	"runtime"
	"strings"
	"testing"
	"weak"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/state/packing"
)

// packFrom lets stores with so many keys pack their entries, until the test ends. It must not be parallel.
func packFrom(t *testing.T, keys int) {
	before := packing.From(keys)
	t.Cleanup(func() { packing.From(before) })
}

// If this fails, a large store changes what was written to it.
func TestPackedEntriesStayTheSame(t *testing.T) {
	packFrom(t, 1)
	for values := 1; values <= 5; values++ {
		for _, size := range []int{0, 1, 127, 128, 1280/values - 2, 1280/values - 1} {
			var all []*fsm.Value
			for i := range values {
				n := fsm.MaxNumber - uint64(i)
				v := &fsm.Value{Attributes: &fsm.Attributes{Holder: fmt.Sprint(i)}, Version: n - 9, Revision: n, Token: n - 19, WallMs: math.MinInt64}
				if size > 0 {
					v.Data = bytes.Repeat([]byte{byte(i)}, size)
					v.RequestID = fmt.Sprint("r", i)
				}
				all = append(all, v)
			}
			want := &fsm.Entry{Key: "a", CreateRevision: 7, Now: all[0], Earlier: append([]*fsm.Value(nil), all[1:]...)}
			b := fsm.NewBuilder(fsm.New().Header())
			b.AddEntry(want)
			s, err := b.State()
			if err != nil {
				t.Fatal(err)
			}
			got := s.Entry("a")
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("%d values of %d bytes (-want +got):\n%s", values, size, diff)
			}
			if packed := got != want; packed != (values <= 4 && values*(size+2) <= 1280) {
				t.Errorf("%d values of %d bytes: packed is %t", values, size, packed)
			}
		}
	}
}

// If this fails, a program that compares the addresses of values sees changes that never happened.
func TestOnlyNodesPack(t *testing.T) {
	batch, _ := loaded(packing.LargeStore + 1)
	s := batch.State()
	for e := range s.Entries("", "") {
		if s.Entry(e.Key) != e {
			t.Fatalf("%s has two entries", e.Key)
		}
	}
}

// If this fails, a large store keeps its first keys in the form that needs more memory, or changes them.
func TestGrowingStorePacksEarlierKeys(t *testing.T) {
	const large = 100
	packFrom(t, large)
	batch, index := loaded(large - 1)
	small := batch.State()
	batch.Apply(fsm.Position{Index: index + 1, Term: 1}, benchPut(large, "last"))
	grown := batch.State()
	for want := range small.Entries("", "") {
		if small.Entry(want.Key) != want {
			t.Fatalf("%s is packed in the small store", want.Key)
		}
		got := grown.Entry(want.Key)
		if got == want {
			t.Fatalf("%s is whole in the large store", want.Key)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Fatalf("%s (-want +got):\n%s", want.Key, diff)
		}
	}
}

// If this fails, a secret stays in memory after it was erased, or a store needs more memory than its size says.
func TestDroppedValuesLeaveMemory(t *testing.T) {
	erase := func(w *world) { w.is(w.do("erase", &fsm.Erase{Key: "app/a"}), fsm.OutcomeApplied, fsm.Erased) }
	for name, drop := range map[string]func(w *world, token uint64){
		"erased": func(w *world, _ uint64) { erase(w) },
		"erased in a store that has become small": func(w *world, _ uint64) {
			w.do("shrink", &fsm.Delete{Key: "x"})
			w.do("shrink", &fsm.Delete{Key: "y"})
			erase(w)
		},
		"erased after a refusal has named the key's write": func(w *world, token uint64) {
			w.is(w.put("late", "app/a", "late", token-1), fsm.OutcomeRefused, fsm.StaleOwner)
			erase(w)
		},
		"pushed out by a large value": func(w *world, token uint64) { w.put("3", "app/a", strings.Repeat("x", 2_000), token) },
		"pushed out by a delete":      func(w *world, token uint64) { w.do("3", &fsm.Delete{Key: "app/a", Token: token}) },
	} {
		t.Run(name, func(t *testing.T) {
			packFrom(t, 4)
			w := newWorld(t)
			w.do("", &fsm.Raise{Level: fsm.Level2})
			settings := w.s.Settings()
			settings.History = 1
			w.do("", &fsm.Configure{Settings: settings})
			w.lock("app/", "slow", fsm.ModeWrite)
			w.sleep(20_000)
			token := w.lock("app/", "next", fsm.ModeWrite).Token
			w.put("0", "x", "", 0)
			w.put("0", "y", "", 0)
			w.put("0", "app/b", "", token)
			w.put("1", "app/a", strings.Repeat("secret", 10), token)
			w.put("2", "app/a", "harmless", token)
			secret := weak.Make(&w.s.Entry("app/a").Earlier[0].Data[0])
			drop(w, token)
			runtime.GC()
			if secret.Value() != nil {
				t.Error("the value is still in memory")
			}
			runtime.KeepAlive(w)
		})
	}
}

// If this fails, the tree of keys keeps erased values in the unused parts of its nodes.
func TestErasedValuesLeaveTheTree(t *testing.T) {
	batch, index := loaded(0)
	apply := func(c *fsm.Command) {
		index++
		if d := batch.Apply(fsm.Position{Index: index, Term: 1}, c); d.Outcome != fsm.OutcomeApplied {
			t.Fatalf("%+v", d)
		}
	}
	apply(&fsm.Command{Op: &fsm.Raise{Level: fsm.Level2}})
	var secrets []weak.Pointer[byte]
	for i := range 500 {
		apply(benchPut(i, "first"))
		secrets = append(secrets, weak.Make(&batch.Changes()[0].Value.Data[0]))
	}
	for i := range secrets {
		apply(benchPut(i, "second"))
		apply(byRoot("erase", &fsm.Erase{Key: batch.Changes()[0].Key}))
	}
	runtime.GC()
	for i, secret := range secrets {
		if secret.Value() != nil {
			t.Fatalf("the value of key %d is still in memory", i)
		}
	}
	runtime.KeepAlive(batch)
}
