package serve

import "testing"

// If this fails, the kernel kills a node without a warning, or doctor complains of a cluster that fits.
func TestMemoryFit(t *testing.T) {
	const mib, gib = int64(1 << 20), int64(1 << 30)
	for name, test := range map[string]struct {
		fit           memoryFit
		limit, stored int64
		warns         bool
	}{
		"the default, and an overfull store": {memoryFit{7 * gib, nil}, gib, 2 * gib, false},
		"the default of a tiny machine":      {memoryFit{64 * mib, nil}, 32 * mib, 32 * mib, false},
		"the default of a larger machine":    {memoryFit{gib, nil}, 8 * gib, 100 * mib, false},
		"a store that has outgrown the node": {memoryFit{gib, nil}, 8 * gib, 200 * mib, true},
		"the chart's defaults":               {memoryFit{2 * gib, new(256 * mib)}, 256 * mib, 256 * mib, false},
		"a seventh of the nominal memory":    {memoryFit{7*gib - 600*mib, new(gib)}, gib, gib, false},
		"a fifth":                            {memoryFit{5 * gib, new(gib)}, gib, 0, true},
		"far too much, before this leads":    {memoryFit{2 * gib, new(900 * gib)}, 256 * mib, 0, true},
		"unknown memory":                     {memoryFit{0, new(900 * gib)}, 900 * gib, 2 * gib, false},
	} {
		err := test.fit.check(test.limit, func() int64 { return test.stored })
		if (err != nil) != test.warns {
			t.Errorf("%s: got %v, want a warning: %v", name, err, test.warns)
		}
	}
}
