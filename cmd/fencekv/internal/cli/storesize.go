package cli

// LeastMaxSize is the smallest --max-size: room for a few of the largest values with their history.
const LeastMaxSize = 32 << 20

// memoryPerStore is how many times its --max-size a node needs. With locks, deleted keys and request
// records, a store can be 1.4 times that size. A restore holds the old store, the backup file and the
// new store at once. The rest is for requests, caches and garbage.
//
// A higher number would keep backups out: a restore accepts 2.5 times --max-size, and the store of
// release 0.2.0 may have a quarter of the memory.
const memoryPerStore = 7

// StoreSizeFor returns how much a store may hold on a machine with this much memory.
func StoreSizeFor(bytes int64) int64 {
	if bytes <= 0 { // not known
		return 1 << 30
	}
	return max(bytes/memoryPerStore, LeastMaxSize)
}
