package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/httpapi/wire"
)

const fenceLifetime = "Each name that was locked has a fence. It stays for 10 minutes after a release, for a day after an expiry or revoke, and while a key exists under it."

// storePart is one kind of contents that counts towards --max-size.
type storePart struct {
	bytes   int64
	finding string // with a verb for the size
	advice  string // on how to shrink it
	steps   []step
}

func checkSize(c *Check, f *facts) string {
	if len(f.seen) == 0 {
		return ""
	}
	s := slices.MaxFunc(f.seen, func(a, b node) int { return cmp.Compare(a.Status.AppliedIndex, b.Status.AppliedIndex) }).Status
	text := fmt.Sprintf("The store holds %s of %s.", size(s.Counts.Bytes), size(s.Settings.MaxSize))
	used := float64(s.Counts.Bytes) / float64(s.Settings.MaxSize)
	if used <= 0.8 {
		return text
	}
	result := failIf(used > 0.95)
	c.add(result, "", "%s", text)
	for _, part := range partsOf(f, s.Counts, cmp.Or(s.Sizes, &wire.Sizes{})) {
		c.add(result, "", part.finding, size(part.bytes))
		if part.bytes < s.Counts.Bytes/5 { // too small to be worth the work
			continue
		}
		c.advise(part.advice)
		for _, step := range part.steps {
			f.needs(step, wholeStore)
		}
	}
	c.advise("For more space, raise --max-size on every node.")
	return text
}

// partsOf returns the parts of a store that use space, the largest first.
func partsOf(f *facts, counts wire.Counts, sizes *wire.Sizes) []storePart {
	parts := []storePart{{
		sizes.Keys, fmt.Sprintf("Keys: %d with %%s.", counts.Keys),
		"Delete keys. Under a retention, that frees nothing until you shorten it.",
		[]step{shrinkStore},
	}, {
		sizes.Retained, "Retained values: %s.",
		"Run " + f.Advise("fencekv policy ls") + ", and shorten the retention of a prefix with much history.",
		[]step{setRetention},
	}, {
		sizes.Fences, fmt.Sprintf("Fences: %d with %%s. Locks held: %d.", counts.Fences, counts.Locks),
		"List the fences with " + f.Advise("fencekv locks ls --all") + ". " + fenceLifetime + " Lock fewer new names, and release each lock. " +
			"To protect the rest of the store, give their prefix a quota: " + f.Advise("fencekv policy set PREFIX/ --max-bytes SIZE") + ". " +
			"That frees no space, but refuses new names there.",
		[]step{listLocks, addQuota},
	}, {
		sizes.Waiters, fmt.Sprintf("Waiters: %d with %%s.", counts.Waiters),
		"Find the long queues with " + f.Advise("fencekv locks ls") + ", and revoke the lock of a holder that is stuck.",
		[]step{listLocks, revokeLock},
	}}
	slices.SortStableFunc(parts, func(a, b storePart) int { return cmp.Compare(b.bytes, a.bytes) })
	return slices.DeleteFunc(parts, func(p storePart) bool { return p.bytes == 0 })
}

// quotas are the limits of a policy. Each has different contents, and so needs different advice.
var quotas = []struct {
	metric, name string
	advice       func(f *facts, prefix string) string
	steps        []step // on the prefix
}{
	{
		"prefix_bytes", "bytes",
		func(f *facts, _ string) string {
			return "Run " + f.Advise("fencekv policy ls") + ". Delete keys, shorten the retention, or raise the quota."
		},
		[]step{deleteKeys, setRetention},
	},
	{
		"prefix_keys", "keys",
		func(*facts, string) string { return "Delete keys, or raise the quota with --max-keys." },
		[]step{deleteKeys},
	},
	{
		"prefix_lock_bytes", "locks",
		func(f *facts, prefix string) string {
			return "List the locks and fences with " + f.Advise("fencekv locks ls %s --all", prefix) + ". " + fenceLifetime +
				" Waiters and the TTLs of keys count too. Lock fewer new names, or raise --max-bytes above the quota for locks in " + f.Advise("fencekv policy ls") + "."
		},
		[]step{listLocks},
	},
	{
		"prefix_rollout_bytes", "rollouts",
		func(f *facts, prefix string) string {
			return "List the reports with " + f.Advise("fencekv list rollouts/%s", prefix) +
				", and the fences with " + f.Advise("fencekv locks ls rollouts/%s --all", prefix) +
				". Stop consumers that you don't need, or raise --max-bytes above the quota for locks in " + f.Advise("fencekv policy ls") + "."
		},
		[]step{listLocks},
	},
}

func checkQuotas(c *Check, f *facts) string {
	s := newestSeries(c, f)
	for _, quota := range quotas {
		used, limits := s.byPrefix(quota.metric, ""), s.byPrefix(quota.metric+"_limit", "")
		for _, prefix := range slices.Sorted(maps.Keys(limits)) {
			if limit := limits[prefix]; limit > 0 && float64(used[prefix]) > 0.8*float64(limit) {
				c.add(Warn, quota.advice(f, prefix), "%q uses %d %% of its quota for %s.", prefix, used[prefix]*100/limit, quota.name)
				for _, step := range quota.steps {
					f.needs(step, prefix)
				}
				f.needs(setQuota, folderOf(strings.TrimSuffix(prefix, "/")))
			}
		}
	}
	return "No prefix uses more than 80 % of a quota."
}
