package publish

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/jsonerror"
)

// ledgerPrefix is where the ledgers are kept, a key for each pointer.
const ledgerPrefix = "_uploads/"

// maxKey bounds the bytes of a key of the store.
const maxKey = 512

// maxMarks limits a ledger. The oldest marks are dropped. An upload without a mark is collected only
// under a newer token.
const maxMarks = 256

// published is the state of an upload that was the file of its key. Release 0.1.0 also wrote
// "collected", for an upload that it was about to delete.
const published = "published"

type mark struct {
	Upload string `json:"upload"`
	State  string `json:"state"`
	// Replaced is when the next file was published, and zero for the current one. If another write
	// changed the pointer, the next collection fills it in.
	Replaced time.Time `json:"replaced,omitzero"`
}

// ledger records which uploads of a key were published, and when they were replaced. It only lets
// Collect delete sooner and measure the grace period better. Losing it endangers no named file.
type ledger struct {
	key      string
	revision uint64 // 0 before the first
	Marks    []mark `json:"marks"`
}

// ledgerKey names the ledger of key: by its SHA-256 where it would be too long. An
// escaped key has no slash.
func ledgerKey(key string) string {
	if plain := ledgerPrefix + url.PathEscape(key); len(plain) <= maxKey {
		return plain
	}
	return fmt.Sprintf("%ssha256/%x", ledgerPrefix, sha256.Sum256([]byte(key)))
}

func isLedger(key string) bool { return strings.HasPrefix(key, ledgerPrefix) }

// mayWriteLedgers reports whether the caller has the rights for keys that begin with an underscore.
// Trying it out would put each refusal into the decisions and the metrics.
func mayWriteLedgers(caller *wire.Caller) bool {
	has := func(right string) bool {
		return slices.ContainsFunc(caller.Grants, func(g wire.Grant) bool {
			return g.Prefix == "" && (slices.Contains(g.Rights, right) || slices.Contains(g.Rights, "all"))
		})
	}
	return !caller.AccessControl || has("read") && has("write")
}

func (s *Store) ledger(ctx context.Context, key string) (*ledger, error) {
	l := &ledger{key: ledgerKey(key)}
	e, err := s.client.Get(ctx, l.key)
	if notFound(err) {
		return l, nil
	}
	if err != nil {
		return nil, err
	}
	l.revision = e.Revision
	if err := jsonerror.Unmarshal(e.Value, l); err != nil {
		return nil, fmt.Errorf("publish: read %s: %w", l.key, err)
	}
	return l, nil
}

// mark returns that of an upload; one without is zero.
func (l *ledger) mark(upload string) mark {
	if i := l.find(upload); i >= 0 {
		return l.Marks[i]
	}
	return mark{}
}

func (l *ledger) find(upload string) int {
	return slices.IndexFunc(l.Marks, func(m mark) bool { return m.Upload == upload })
}

// publish marks an upload published, and the one before it replaced.
func (l *ledger) publish(upload, before string, now time.Time) {
	if i := l.find(before); i >= 0 {
		l.Marks[i] = mark{before, published, now.UTC().Round(0)} // also after a rollback to it
	}
	l.Marks = append(l.Marks, mark{Upload: upload, State: published})
	l.Marks = l.Marks[max(0, len(l.Marks)-maxMarks):]
}

// amend catches up with rollbacks, deletes and other writes that did not update the ledger. The
// pointer names current since the time moved. It reports whether it changed a mark.
func (l *ledger) amend(current string, moved time.Time) (amended bool) {
	for i := range l.Marks {
		want := l.Marks[i]
		switch {
		case want.Upload == current:
			want = mark{Upload: current, State: published}
		case want.State == published && want.Replaced.IsZero():
			want.Replaced = moved
		}
		amended = amended || want != l.Marks[i]
		l.Marks[i] = want
	}
	return amended
}

// forget drops the marks of uploads.
func (l *ledger) forget(uploads []string) {
	l.Marks = slices.DeleteFunc(l.Marks, func(m mark) bool { return slices.Contains(uploads, m.Upload) })
}

// op writes the ledger if nobody else did meanwhile.
func (l *ledger) op() (client.Op, error) {
	value, err := json.Marshal(l)
	condition := client.Absent()
	if l.revision != 0 {
		condition = client.AtRevision(l.revision)
	}
	return client.PutOp(l.key, value, condition).WithContentType(wire.TypeJSON), err
}
