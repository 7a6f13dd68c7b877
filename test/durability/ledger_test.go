//go:build linux

package durability

import (
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// ledger records all tokens and writes that any cluster has acknowledged, before and after
// restores. No token may ever be issued again.
type ledger struct {
	tokens []uint64
	lost   []wire.Written // acknowledged, and then undone by a restore
}

func (l *ledger) newest() uint64 {
	if len(l.tokens) == 0 {
		return 0
	}
	return slices.Max(l.tokens)
}

// takeLocks takes the lock n times, and writes once with each token. Each token must be higher than all
// earlier ones.
func (l *ledger) takeLocks(t *testing.T, n *harness.Node, times int, value string) (writes []wire.Written) {
	t.Helper()
	for i := range times {
		held := harness.Decode[wire.Granted](t, n.Acquire(t, "job", nil, wire.Acquire{Holder: "worker", TTLMs: 60_000}))
		if held.Token <= l.newest() {
			t.Errorf("token %d was issued after %d", held.Token, l.newest())
		}
		l.tokens = append(l.tokens, held.Token)
		writes = append(writes, harness.Decode[wire.Written](t, n.Put(t, "job", fmt.Sprintf("%s %d", value, i), harness.Header{
			"Fence-Token": wire.FormatNumber(held.Token), "Idempotency-Key": fmt.Sprintf("%s-%d", value, held.Token),
		})))
		harness.Decode[wire.Changed](t, n.Release(t, "job", nil, held.LeaseID))
	}
	return writes
}

// checkRefused checks that all earlier tokens are refused, and that the writes that a restore has undone
// are gone.
func (l *ledger) checkRefused(t *testing.T, n *harness.Node, count *row) {
	t.Helper()
	for _, token := range l.tokens {
		count.tokens++
		a := n.Put(t, "job", "late", harness.Header{"Fence-Token": wire.FormatNumber(token)})
		if a.Problem().Code != wire.CodeStaleOwner {
			t.Errorf("token %d writes after the restore: %s", token, a)
		}
	}
	for _, w := range l.lost {
		count.writes++
		old := n.Send(t, "GET", harness.KV(w.Key)+"?revision="+wire.FormatNumber(w.Revision), nil, nil)
		if old.Problem().Code != wire.CodeCompacted {
			t.Errorf("%s at the lost revision %d: %s", w.Key, w.Revision, old)
		}
		tag := n.Put(t, "plain", "late", harness.Header{"If-Match": wire.FormatETag(w.Revision)})
		if tag.Problem().Code != wire.CodeRevisionMismatch {
			t.Errorf("the lost ETag %d: %s", w.Revision, tag)
		}
		again := n.Put(t, "plain", "late", harness.Header{
			"Idempotency-Key": fmt.Sprintf("lost-%d", w.Revision), "Request-Base": wire.FormatNumber(w.Revision),
		})
		if again.Problem().Code != wire.CodeRequestExpired {
			t.Errorf("a request of the lost time, based on %d: %s", w.Revision, again)
		}
	}
}

// image is a backup, and the data that must be there after it is restored.
type image struct {
	file    string
	entries map[string]wire.Entry
	values  map[string]string
	request harness.Header // of a write to the key plain, which is in the backup
	first   wire.Written   // answer to that write
}

// take writes data of every kind and makes a backup.
func (l *ledger) take(t *testing.T, n *harness.Node, tokens, bulk int) *image {
	t.Helper()
	i := &image{entries: map[string]wire.Entry{}, values: map[string]string{}}
	i.request = harness.Header{"Idempotency-Key": "in-the-image"}
	i.first = harness.Decode[wire.Written](t, n.Put(t, "plain", "first", i.request))
	n.Put(t, "plain", "second", nil)
	l.takeLocks(t, n, tokens, "kept")
	keys := []string{"plain", "job"}
	for k := range bulk {
		key := fmt.Sprintf("bulk/%d", k)
		n.Put(t, key, noise(k, 200<<10), nil)
		keys = append(keys, key)
	}
	for _, key := range keys {
		i.entries[key] = n.Entry(t, key)
		i.values[key] = string(n.Get(t, key).Body)
	}
	a := n.Send(t, "GET", "/v1/backup", nil, nil)
	if a.Status != http.StatusOK {
		t.Fatalf("backup: %s", a)
	}
	i.file = string(a.Body)
	return i
}

// noise returns text that does not compress well. It differs for each key.
func noise(seed, size int) string {
	b := make([]byte, size)
	x := uint64(seed)*2_654_435_761 + 1
	for i := range b {
		x ^= x << 13
		x ^= x >> 7
		x ^= x << 17
		b[i] = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ+/"[x>>58]
	}
	return string(b)
}

// checkRestored checks that the values, versions, history and request records of the image are there.
func (i *image) checkRestored(t *testing.T, n *harness.Node, count *row) {
	t.Helper()
	for key, want := range i.entries {
		count.writes += 1 + len(want.History)
		got := n.Entry(t, key)
		if got.Version != want.Version || got.Revision != want.Revision || got.CreateRevision != want.CreateRevision ||
			!slices.Equal(got.History, want.History) || string(n.Get(t, key).Body) != i.values[key] {
			t.Errorf("%s: %+v, want %+v", key, got, want)
		}
	}
	again := n.Put(t, "plain", "first", i.request)
	if w := harness.Decode[wire.Written](t, again); !w.Replayed || w.Revision != i.first.Revision {
		t.Errorf("a request the image remembers was answered %s", again)
	}
}

// restore restores the image. It repeats the request with the same ID until it gets an answer.
func (i *image) restore(t *testing.T, n *harness.Node, id string) wire.Restored {
	t.Helper()
	return harness.Decode[wire.Restored](t, n.Send(t, "POST", "/v1/restore", harness.Header{"Idempotency-Key": id}, i.file))
}
