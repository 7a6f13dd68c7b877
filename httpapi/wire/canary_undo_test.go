package wire_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, the advised rollback restores an earlier bad value, or takes a transaction back in halves.
func TestUndoOf(t *testing.T) {
	key := func(name string, writes ...uint64) wire.CanaryKey { return wire.CanaryKey{Key: name, Writes: writes} }
	undo := func(prefix string, only ...uint64) wire.Undo { return wire.Undo{Prefix: prefix, Only: only} }
	for name, c := range map[string]struct {
		keys []wire.CanaryKey
		want []wire.Undo
	}{
		"two writes":      {[]wire.CanaryKey{key("app/web/a", 5, 9)}, []wire.Undo{undo("app/web/", 5, 9)}},
		"a folder below":  {[]wire.CanaryKey{key("app/db/a", 9), key("app/a", 5)}, []wire.Undo{undo("app/", 5, 9)}},
		"one transaction": {[]wire.CanaryKey{key("app/db/a", 5), key("app/log/a", 5)}, []wire.Undo{undo("app/", 5)}},
		"two layers":      {[]wire.CanaryKey{key("base/a", 5), key("web/a", 5)}, []wire.Undo{undo("base/", 5), undo("web/", 5)}},
		"a value is gone": {[]wire.CanaryKey{{Key: "app/a", Writes: []uint64{5}, Gone: true}}, nil},
		"too many writes": {[]wire.CanaryKey{key("app/a", make([]uint64, 64)...)}, nil},
	} {
		if diff := cmp.Diff(c.want, wire.UndoOf(wire.Canary{Keys: c.keys})); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
