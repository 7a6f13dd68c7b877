package fsm

import (
	"iter"
	"slices"
	"strconv"
	"strings"
)

// An acquire for one of the slots of a prefix is a request about the prefix: there it waits, and there
// its request ID is unique. But the lock that it gets is an ordinary one, on the slot.

// MaxSlots is how many slots an acquire may choose from. All writes wait while it looks for a free one.
const MaxSlots = 1_024

// SlotResource returns the resource of a slot, such as workers/3/ for slot 3 of workers/.
func SlotResource(prefix string, slot int64) string {
	return prefix + strconv.FormatInt(slot, 10) + "/"
}

// SlotChoice belongs to an acquire that waits for a slot or holds one. It never changes, it is replaced.
type SlotChoice struct {
	Wait
	Slots   int64
	Granted string // resource of the slot; empty while the acquire waits
}

// Size returns how much the choice adds to the size of the store, before and after the grant.
func (c *SlotChoice) Size() int64 { return int64(112 + 2*len(c.Resource) + len(c.RequestID)) }

// slotChoice returns the choice of an acquire that has no slot yet, or nil if it asks for none.
func (op *Acquire) slotChoice(b *Batch) *SlotChoice {
	if op.Slots == 0 {
		return nil
	}
	return &SlotChoice{Wait: Wait{op.Resource, b.id}, Slots: op.Slots}
}

func (op *Acquire) validateSlots() error {
	switch {
	case op.Slots == 0:
		return nil
	case op.Slots < 0 || op.Slots > MaxSlots:
		return invalid("slots", "must be 1 to %d", MaxSlots)
	case !isPrefix(op.Resource):
		return invalid("slots", "need a prefix that ends in a slash, such as %q", op.Resource+"/")
	case op.IfToken != 0:
		return invalid("ifToken", "needs the lock of one slot, and not a choice of slots")
	}
	return validateResource("resource", SlotResource(op.Resource, op.Slots-1))
}

// freeSlot returns the resource of the lowest slot that overlaps no lock, and has no rival whose
// Waiter.Order is below order. It returns "" if there is none.
func (s *State) freeSlot(c *SlotChoice, order uint64) string {
	for slot := int64(0); slot < c.Slots; slot++ {
		resource := SlotResource(c.Resource, slot)
		if s.overlappingLock(resource) != nil {
			continue
		}
		w := s.firstWaiterFor(resource)
		if w == nil || w.Order >= order {
			return resource
		}
		if Covers(w.Resource, c.Resource) { // saves finding w again for the other slots that it blocks
			other := s.slotChoices.get(w.wait())
			if other == nil || w.Resource != c.Resource {
				break
			}
			slot = max(slot, other.Slots-1)
		}
	}
	return ""
}

// mayTakeFrom reports whether w could get a lock that overlaps resource. Their resources overlap. Below
// Level3, a waiter for a slot counts as one for the whole prefix.
func (s *State) mayTakeFrom(w *Waiter, resource string) bool {
	if s.level < Level3 || Covers(resource, w.Resource) {
		return true
	}
	c := s.slotChoices.get(w.wait())
	if c == nil {
		return true
	}
	name, _, _ := strings.Cut(resource[len(w.Resource):], "/")
	slot, err := strconv.ParseUint(name, 10, 31)
	return err == nil && int64(slot) < c.Slots && Covers(SlotResource(w.Resource, int64(slot)), resource)
}

// waiterForMoreSlots returns the first waiter behind w, which goes on waiting, that asks for a slot that is
// not locked and that w can't take. It returns nil if there is none.
func (d *draft) waiterForMoreSlots(w *Waiter) (found *Waiter) {
	own := d.s.slotChoices.get(w.wait())
	if own == nil {
		return nil
	}
	free := own.Slots
	for free < MaxSlots && d.s.overlappingLock(SlotResource(w.Resource, free)) != nil {
		d.served++
		free++
	}
	walkSet(d.s.queues).Ascend(w, func(next *Waiter) bool {
		d.served++
		c := d.s.slotChoices.get(next.wait())
		if next.Resource != w.Resource || c == nil { // nobody overtakes a waiter for the whole prefix
			return false
		}
		if c.Slots > free {
			found = next
		}
		return found == nil
	})
	return found
}

// slotQueues returns the prefixes whose slots somebody waits for.
func (s *State) slotQueues() (prefixes []string) {
	for w := range s.Waiters() {
		if s.slotChoices.get(w.wait()) != nil {
			prefixes = append(prefixes, w.Resource)
		}
	}
	return slices.Compact(prefixes)
}

// lockOf returns the fence whose lock an acquire holds, or nil.
func (s *State) lockOf(acquire Wait) *Fence {
	resource := acquire.Resource
	if c := s.slotChoices.get(acquire); c != nil {
		resource = c.Granted
	}
	if _, locked := s.locked.Get(resource); !locked || s.acquireOf(s.storedFence(resource)) != acquire {
		return nil
	}
	return s.Fence(resource)
}

// acquireOf returns the acquire that holds the lock of f.
func (s *State) acquireOf(f *Fence) Wait {
	if !s.slotChoices.isEmpty() {
		prefix := f.Resource[:strings.LastIndexByte(f.Resource[:len(f.Resource)-1], '/')+1]
		if c := s.slotChoices.get(Wait{prefix, f.Lock.RequestID}); c != nil && c.Granted == f.Resource {
			return c.Wait
		}
	}
	return Wait{f.Resource, f.Lock.RequestID}
}

// SlotChoices yields all choices, in order of resource and request ID.
func (s *State) SlotChoices() iter.Seq[*SlotChoice] { return s.slotChoices.all() }
