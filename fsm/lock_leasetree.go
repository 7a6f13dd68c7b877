package fsm

import "slices"

// lease has the fields of a Lock that a renewal changes. They are kept apart from the fence, so that
// a renewal needs no copy of the fence and the lock.
type lease struct {
	fence *Fence // as stored; nil in a free slot

	ttlMs, deadlineMs           int64
	renewID                     string
	renewTTLMs, renewDeadlineMs int64
}

func leaseOf(f *Fence) lease {
	l := f.Lock
	return lease{f, l.TTLMs, l.DeadlineMs, l.RenewID, l.RenewTTLMs, l.RenewDeadlineMs}
}

// fenceView is the memory for a fence whose lock was renewed since it was stored.
type fenceView struct {
	fence Fence
	lock  Lock
}

// view returns the fence with a lock that is up to date. It uses the memory of v, which may be nil.
func (l *lease) view(v *fenceView) *Fence {
	if *l == leaseOf(l.fence) {
		return l.fence
	}
	if v == nil {
		v = new(fenceView)
	}
	v.fence, v.lock = *l.fence, *l.fence.Lock
	v.fence.Lock, v.lock.TTLMs, v.lock.DeadlineMs = &v.lock, l.ttlMs, l.deadlineMs
	v.lock.RenewID, v.lock.RenewTTLMs, v.lock.RenewDeadlineMs = l.renewID, l.renewTTLMs, l.renewDeadlineMs
	return &v.fence
}

const (
	leaseBits  = 4
	leaseWidth = 1 << leaseBits // children or leases of a node
)

// leaseTree is an array of leases that knows which one ends first. A copy shares the nodes until it
// changes them. A new lease gets the lowest free slot. So leases that were granted together, and
// are therefore renewed together, are usually neighbours in memory.
//
// Slots differ between replicas, so no decision may depend on them. The zero value is empty.
type leaseTree struct {
	root       *leaseNode
	shift      int    // slot>>shift is the position in root
	generation uint64 // nodes of an earlier one are shared
}

type leaseNode struct {
	generation uint64
	count      int          // of the leases in it and below it
	first      deadline     // the earliest of them
	edited     bool         // count and first are out of date
	children   []*leaseNode // empty in a leaf; nil where there are no leases
	leases     []lease      // only in a leaf
}

// copy returns a tree that may be changed. t itself must not be changed afterwards.
func (t *leaseTree) copy() leaseTree { return leaseTree{t.root, t.shift, t.generation + 1} }

// first returns the end of the lease that ends first, and whether there is a lease.
func (t *leaseTree) first() (deadline, bool) {
	if t.root == nil {
		return deadline{}, false
	}
	return t.root.first, true
}

// get returns the lease in a slot, only to be read.
func (t *leaseTree) get(slot int) *lease {
	n := t.root
	for shift := t.shift; shift > 0; shift -= leaseBits {
		n = n.children[slot>>shift%leaseWidth]
	}
	return &n.leases[slot%leaseWidth]
}

// edit returns the lease in a slot, to be changed. Only get and edit may follow until reindex.
func (t *leaseTree) edit(slot int) *lease {
	at := &t.root
	for shift := t.shift; ; shift -= leaseBits {
		if old := *at; old == nil {
			*at = &leaseNode{generation: t.generation}
		} else if old.generation != t.generation {
			*at = &leaseNode{generation: t.generation, children: slices.Clone(old.children), leases: slices.Clone(old.leases)}
		}
		n, i := *at, slot>>shift%leaseWidth
		n.edited = true
		if shift == 0 {
			if i == len(n.leases) {
				n.leases = append(n.leases, lease{})
			}
			return &n.leases[i]
		}
		if i == len(n.children) {
			n.children = append(n.children, nil)
		}
		at = &n.children[i]
	}
}

// add puts l into the lowest free slot, which it returns. Call reindex afterwards.
func (t *leaseTree) add(l lease) (slot int) {
	if t.root != nil && t.root.count == leaseWidth<<t.shift {
		t.root = &leaseNode{generation: t.generation, children: []*leaseNode{t.root}}
		t.shift += leaseBits
	}
	slot = t.root.freeSlot(t.shift)
	*t.edit(slot) = l
	return slot
}

// freeSlot returns the lowest free slot under n, which must not be full.
func (n *leaseNode) freeSlot(shift int) int {
	if n == nil {
		return 0
	}
	for i, child := range n.children {
		if child == nil || child.count < 1<<shift {
			return i<<shift + child.freeSlot(shift-leaseBits)
		}
	}
	for i := range n.leases {
		if n.leases[i].fence == nil {
			return i
		}
	}
	return len(n.children)<<shift + len(n.leases)
}

// reindex finds the first deadline again after edits, and drops empty nodes. It visits each edited
// node once, however many of its leases have changed.
func (t *leaseTree) reindex() {
	if t.root = t.root.reindex(); t.root == nil {
		t.shift = 0
	}
}

func (n *leaseNode) reindex() *leaseNode {
	if n == nil || !n.edited {
		return n
	}
	n.count, n.edited = 0, false
	for i, child := range n.children {
		if n.children[i] = child.reindex(); n.children[i] != nil {
			n.include(child.count, child.first)
		}
	}
	for i := range n.leases {
		switch l := &n.leases[i]; {
		case l.fence == nil:
		case n.count > 0 && l.deadlineMs > n.first.atMs: // saves loading the fence
			n.count++
		default:
			n.include(1, deadline{atMs: l.deadlineMs, resource: l.fence.Resource})
		}
	}
	if n.count == 0 {
		return nil
	}
	return n
}

func (n *leaseNode) include(count int, first deadline) {
	if n.count == 0 || deadlineBefore(first, n.first) {
		n.first = first
	}
	n.count += count
}
