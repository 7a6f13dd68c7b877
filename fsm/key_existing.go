package fsm

import (
	"iter"
	"strings"

	"github.com/fencekv/fencekv/internal/state/packing"
)

// existingKeys holds the entries of the keys that exist. It packs and unpacks them.
type existingKeys struct {
	keyTree
	packer   packer
	wasLarge bool // the store has grown large enough for packing, so packEarlier has run
}

func (x *existingKeys) copy() existingKeys {
	return existingKeys{x.keyTree.copy(), x.packer, x.wasLarge}
}

// Get returns the entry of key, and whether it exists.
func (x *existingKeys) Get(key string) (*Entry, bool) {
	item := x.find(key)
	if item == nil {
		return nil, false
	}
	return item.value.entry(item.key), true
}

func (x *existingKeys) has(key string) bool { return x.find(key) != nil }

// replace stores e, or removes its key if it is deleted. It returns the entry before, or nil. e must not be in
// a state yet, unless the key is new.
func (x *existingKeys) replace(e *Entry) *Entry {
	var old storedEntry
	switch {
	case e.Now.Deleted:
		old = x.remove(e.Key)
	case packing.Applies(x.Len()+1) && e.isPackable():
		if !x.wasLarge && !packing.Applies(x.Len()) {
			x.packEarlier()
		}
		return x.put(e.Key, x.packer.pack(e)).entry(e.Key)
	default:
		old = x.put(e.Key, wholeEntry(e))
	}
	if old.isPacked() {
		for i, v := range e.Earlier {
			e.Earlier[i] = v.detached()
		}
	}
	return old.entry(e.Key)
}

// packEarlier packs the entries from the time when the store was small. That takes some milliseconds, so a store
// whose size hovers at the threshold does it only once.
func (x *existingKeys) packEarlier() {
	x.wasLarge = true
	var whole []*Entry
	x.ascend("", func(key string, stored storedEntry) bool {
		if !stored.isPacked() {
			whole = append(whole, stored.entry(key))
		}
		return true
	})
	for _, e := range whole {
		if e.isPackable() {
			x.put(e.Key, x.packer.pack(e))
		}
	}
}

// changeOf returns the change that has just stored e. A node keeps its recent changes for watches. If they
// shared nothing with the packed entries, a bulk load would be in memory twice (make bench NAME=footprint).
func (x *existingKeys) changeOf(e *Entry) Change {
	own := Change{e.Key, e.Now}
	// Later versions are packed with earlier ones, which must leave memory when they are dropped or erased.
	isNew := e.Now.Version == 1 && len(e.Earlier) == 0
	if !isNew || !packing.Applies(x.Len()) {
		return own
	}
	item := x.find(e.Key)
	if item == nil || !item.value.isWorthSharing(e.Now) {
		return own
	}
	v, packed := *e.Now, item.value.bytes()
	v.Data = packed[len(packed)-len(v.Data):]
	return Change{item.key, &v}
}

// first returns the first key that starts with prefix and is not below from, and whether there is one.
func (x *existingKeys) first(prefix, from string) (key string, found bool) {
	x.ascend(max(prefix, from), func(next string, _ storedEntry) bool {
		key, found = next, strings.HasPrefix(next, prefix)
		return false
	})
	return key, found
}

// hasPrefix reports whether any key starts with prefix.
func (x *existingKeys) hasPrefix(prefix string) bool {
	_, found := x.first(prefix, "")
	return found
}

// withPrefix yields the entries whose key starts with prefix and is greater than after.
func (x *existingKeys) withPrefix(prefix, after string, use entryUse) iter.Seq[*Entry] {
	return func(yield func(*Entry) bool) {
		reader := entryReader{use: use}
		x.ascend(max(prefix, after), func(key string, stored storedEntry) bool {
			if after != "" && key == after {
				return true
			}
			return strings.HasPrefix(key, prefix) && yield(reader.read(key, stored))
		})
	}
}

// scan yields the entries in r. Each is only valid until the next.
func (x *existingKeys) scan(r stretch) iter.Seq[*Entry] {
	return func(yield func(*Entry) bool) {
		reader := entryReader{use: toScan}
		x.ascend(r.from, func(key string, stored storedEntry) bool { return key < r.to && yield(reader.read(key, stored)) })
	}
}

// shorten returns the beginning of r, with at most so many keys.
func (x *existingKeys) shorten(r stretch, most int) stretch {
	x.ascend(r.from, func(key string, _ storedEntry) bool {
		if most == 0 {
			r.to = min(r.to, key)
		}
		most--
		return key < r.to
	})
	return r
}

// entryUse says for how long a loop needs its entries and their values.
type entryUse int

const (
	toKeep entryUse = iota
	toScan          // only until the next, which saves an allocation for each packed one
)

// entryReader reads the entries of one loop.
type entryReader struct {
	use  entryUse
	room *unpackedEntry
}

func (r *entryReader) read(key string, stored storedEntry) *Entry {
	if r.use == toKeep || !stored.isPacked() {
		return stored.entry(key)
	}
	if r.room == nil {
		r.room = new(unpackedEntry)
	}
	return stored.unpackInto(r.room, key)
}
