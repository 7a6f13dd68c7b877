package admin

import (
	"iter"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// maxPreviewed limits each list of a wire.ForecastKeys.
const maxPreviewed = 1000

// restorePreview names the keys that a restore would change. The right to restore shows no name, so the caller
// needs the right to read each key.
type restorePreview struct {
	who  fsm.Who
	keys *wire.ForecastKeys
}

// Preview implements cluster.RestoreOrder.Previewer. It scans both stores side by side, because looking keys up
// would unpack them.
func (p *restorePreview) Preview(before, after *fsm.State) {
	p.keys = &wire.ForecastKeys{}
	add := func(names *[]string, key string) {
		switch {
		case !before.Allows(p.who, fsm.RightRead, key):
			p.keys.Hidden++
		case len(*names) == maxPreviewed:
			p.keys.More++
		default:
			*names = append(*names, key)
		}
	}
	nextOld, stop := iter.Pull(lastingEntries(before))
	defer stop()
	old, _ := nextOld()
	for e := range lastingEntries(after) {
		for ; old != nil && old.Key < e.Key; old, _ = nextOld() {
			add(&p.keys.Removed, old.Key)
		}
		if old == nil || old.Key != e.Key {
			add(&p.keys.Added, e.Key)
			continue
		}
		if history.Differ(old.Now, e.Now) {
			add(&p.keys.Changed, e.Key)
		}
		old, _ = nextOld()
	}
	for ; old != nil; old, _ = nextOld() {
		add(&p.keys.Removed, old.Key)
	}
}

// lastingEntries yields the keys that exist and don't expire, without the records of canaries. Each entry is only
// valid until the next.
func lastingEntries(s *fsm.State) iter.Seq[*fsm.Entry] {
	return func(yield func(*fsm.Entry) bool) {
		for e := range s.ScanEntries("", "") {
			if !e.Now.Deleted && !e.Now.Leased && !fsm.IsCanaryRecord(e.Key) && !yield(e) {
				return
			}
		}
	}
}
