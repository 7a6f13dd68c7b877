package follow

import (
	"slices"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
)

// heldKeys logs the keys whose changes canaries and stages keep from a consumer. Otherwise nobody could see from its
// log why it lacks a value that the store has. Only one goroutine at a time may use it.
type heldKeys struct {
	uses   func(key string) bool // nil if the consumer uses all keys
	logged []string              // sorted; those that are still held back
}

// UseOnly says which keys make a difference to the consumer.
func (f *ConsumerFlags) UseOnly(uses func(key string) bool) { f.held.uses = uses }

// noteHeld compares the keys of the store with those that the consumer may use. It logs a key once while that is held back.
func (f *ConsumerFlags) noteHeld(a *cli.App, stored, usable *client.Tree) {
	keys := f.held.find(stored, usable)
	added := slices.DeleteFunc(slices.Clone(keys), func(key string) bool {
		_, isLogged := slices.BinarySearch(f.held.logged, key)
		return isLogged
	})
	f.held.logged = keys
	if len(added) == 0 {
		return
	}
	names := term.Printable(added[0])
	if len(added) > 1 {
		names += " and " + term.CountOf(len(added)-1, "other key")
	}
	cli.Notef(a, "fencekv: the change of %s is held back from this instance until a canary or an earlier stage has passed. To see why: %s\n",
		names, a.Flags.Advise("fencekv rollout status %s", f.Prefix.Top()))
}

func (h *heldKeys) find(stored, usable *client.Tree) (keys []string) {
	if len(usable.Held) == 0 {
		return nil
	}
	for key, k := range stored.Keys {
		if slices.Contains(usable.Held, k.Revision) && k.Revision != usable.Keys[key].Revision {
			keys = append(keys, key)
		}
	}
	for key, k := range usable.Keys {
		if _, exists := stored.Keys[key]; !exists && !k.Leased { // its deletion is held back
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return slices.DeleteFunc(keys, func(key string) bool { return h.uses != nil && !h.uses(key) })
}
