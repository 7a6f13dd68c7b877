package doctor

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/shell"
)

const fullSize = 32 << 20

// filled makes the store of a node full. A node before 0.9.0 has no sizes.
func filled(counts wire.Counts, sizes *wire.Sizes) func(*node) {
	counts.Bytes = fullSize
	return func(n *node) { n.Status.Counts, n.Status.Sizes, n.Status.Settings.MaxSize = counts, sizes, fullSize }
}

// If this fails, the doctor blames the wrong thing for a full store or quota, and its advice frees no space.
func TestSpaceAdviceFitsContents(t *testing.T) {
	const deleteThem, listFences, shorten = "Delete keys", "`fencekv locks ls --all`", "horten"
	quota := func(metric string) func(*node) {
		return measures(metric+`{prefix="app/"} 5`, metric+`_limit{prefix="app/"} 5`)
	}
	for name, c := range map[string]struct {
		check     string
		change    func(*node)
		says, not []string
	}{
		"fences": {
			"size", filled(wire.Counts{Keys: 3, Fences: 49_000, Locks: 2}, &wire.Sizes{Keys: 1 << 10, Fences: fullSize - 1<<10}),
			[]string{"Fences: 49000 with 31 MiB. Locks held: 2.", "Keys: 3 with 1 KiB.", listFences, "`fencekv policy set PREFIX/ --max-bytes SIZE`", "--max-size"},
			[]string{deleteThem, shorten, "Waiters"},
		},
		"keys": {
			"size", filled(wire.Counts{Keys: 900, Fences: 5}, &wire.Sizes{Keys: fullSize - 4<<10, Fences: 4 << 10}),
			[]string{"Keys: 900 with 31 MiB.", "Fences: 5 with 4 KiB.", deleteThem},
			[]string{listFences},
		},
		"a fence for each key": {
			"size", filled(wire.Counts{Keys: 33_000, Fences: 33_000}, &wire.Sizes{Keys: 10 << 20, Fences: 22 << 20}),
			[]string{listFences, "while a key exists", deleteThem},
			nil,
		},
		"retained values": {
			"size", filled(wire.Counts{}, &wire.Sizes{Retained: fullSize}),
			[]string{"Retained values: 32 MiB.", shorten},
			[]string{deleteThem, listFences},
		},
		"waiters": {
			"size", filled(wire.Counts{Waiters: 120}, &wire.Sizes{Waiters: fullSize}),
			[]string{"Waiters: 120 with 32 MiB.", "`fencekv locks ls`"},
			[]string{deleteThem},
		},
		"quota of bytes": {"quotas", quota("prefix_bytes"), []string{deleteThem, shorten}, nil},
		"quota of keys":  {"quotas", quota("prefix_keys"), []string{deleteThem}, []string{shorten}},
		"quota of locks": {
			"quotas", quota("prefix_lock_bytes"),
			[]string{"locks and fences", "`fencekv locks ls app/ --all`", "--max-bytes"},
			[]string{deleteThem, shorten},
		},
		"quota of rollouts": {
			"quotas", quota("prefix_rollout_bytes"),
			[]string{"`fencekv list rollouts/app/`", "`fencekv locks ls rollouts/app/ --all`"},
			[]string{deleteThem},
		},
	} {
		t.Run(name, func(t *testing.T) {
			now := time.Unix(18e8, 0)
			nodes := healthy(now)
			for i := range nodes {
				c.change(&nodes[i])
			}
			checks := diagnose(nodes, now, shell.Command).Checks
			check := checks[slices.IndexFunc(checks, func(one Check) bool { return one.Name == c.check })]
			text := strings.Join(slices.Concat(check.Findings, check.Advice), "\n")
			for _, want := range c.says {
				if !strings.Contains(text, want) {
					t.Errorf("no %q in\n%s", want, text)
				}
			}
			for _, wrong := range c.not {
				if strings.Contains(text, wrong) {
					t.Errorf("%q in\n%s", wrong, text)
				}
			}
		})
	}
}
