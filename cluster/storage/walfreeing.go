package storage

import "sync"

// heldBlocks keeps the blocks of deleted segments. Freeing them takes many milliseconds for each, and raft-wal deletes
// segments while it keeps all writes waiting.
type heldBlocks struct {
	hold func(path string) (free func()) // Pace.Hold

	mu      sync.Mutex
	callers int      // of freeLater that have not freed yet; guarded by mu
	frees   []func() // guarded by mu
}

// release frees the blocks of a deleted segment, unless a caller of freeLater will.
func (b *heldBlocks) release(free func()) {
	b.mu.Lock()
	later := b.callers > 0
	if later {
		b.frees = append(b.frees, free)
	}
	b.mu.Unlock()
	if !later {
		free()
	}
}

// freeLater leaves the blocks of deleted segments to the function that it returns. Call that without any lock.
func (w *walFiles) freeLater() (freeAll func()) {
	if w == nil {
		return func() {}
	}
	b := &w.blocks
	b.mu.Lock()
	defer b.mu.Unlock()
	b.callers++
	return func() {
		b.mu.Lock()
		frees := b.frees
		b.frees, b.callers = nil, b.callers-1
		b.mu.Unlock()
		for _, free := range frees {
			free()
			w.steps.Add(1)
		}
	}
}
