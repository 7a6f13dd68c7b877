package rollouts

import (
	"slices"

	"github.com/fencekv/fencekv/fsm"
)

// WithCache runs task with an empty cache of some size. With 0, everything is decoded each time.
func WithCache(limit int, task func()) {
	before := decoded
	defer func() { decoded = before }()
	decoded = &cache{limit: limit}
	task()
}

// CountDecodes returns how many values task has not found in the cache.
func CountDecodes(task func()) int {
	before := decoded.decodes
	task()
	return decoded.decodes - before
}

// Suspects returns the writes that the judge suspects of each failure under a prefix, by the name of the consumer.
func Suspects(s *fsm.State, prefix string) map[string][]uint64 {
	f, all := Collect(s), map[string][]uint64{}
	for _, j := range f.newScope(prefix).judgeAll(f.instances) {
		if !j.fails() {
			continue
		}
		name := j.failure.last.Name
		for _, suspect := range f.examine(j.failure).suspects {
			all[name] = append(all[name], suspect.value.Revision)
		}
	}
	for name, revisions := range all {
		all[name] = slices.Compact(slices.Sorted(slices.Values(revisions)))
	}
	return all
}
