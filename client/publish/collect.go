package publish

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Collection is what Collect did, or with Dry would do. Its fields are paths in the
// bucket, in order.
type Collection struct {
	Deleted []string `json:"deleted"`
	Kept    []string `json:"kept"` // uploads that are, or may come to be, needed
	// Foreign is the part of Kept that this cluster is not known to have uploaded for the key.
	Foreign []string `json:"foreign,omitempty"`
}

const (
	// DefaultGrace lets a backup of the last 30 days find the files that it names.
	DefaultGrace = 30 * 24 * time.Hour
	// NoGrace deletes an upload as soon as the store no longer names it.
	NoGrace time.Duration = -1
)

// CollectOptions say what Collect may delete.
type CollectOptions struct {
	// Grace is how long an upload is kept after it was written or replaced. It compares the clocks
	// of the bucket, the publishers, the leader and this machine. Default: DefaultGrace.
	Grace time.Duration
	// Dry changes nothing.
	Dry bool
	// Adopt treats the uploads of other clusters and of unknown origin as this cluster's. Set it after
	// a move or a recovery, and only if no other cluster uses these paths any more.
	Adopt bool
}

// Collect deletes the uploads of key for which all of this is true:
//
//  1. No key names it, and no kept version does, not even that of a deleted key.
//  2. It can't be published any more: it was published before, or its token is below the given one.
//  3. Its grace period is over. A restore starts it again.
//  4. This cluster has uploaded it for key, see [CollectOptions.Adopt].
//
// The token must belong to a lock that covers key, and Collect enforces it first. With access
// control, the caller also needs the right to read the whole store. Otherwise nothing is deleted.
//
// If an object can't be deleted, the others still are. Collect then returns both what it did and
// the error.
func (s *Store) Collect(ctx context.Context, key string, token uint64, o CollectOptions) (*Collection, error) {
	if !o.Dry {
		if err := s.touch(ctx, key, token); err != nil {
			return nil, err
		}
	}
	caller, err := s.client.Whoami(ctx)
	if err != nil {
		return nil, err
	}
	recorded := mayWriteLedgers(caller) && !o.Dry
	uploads, err := s.survey(ctx, key, token, recorded, o)
	if err != nil {
		return nil, err
	}
	done := &Collection{}
	var gone []string
	var failed []error
	for _, u := range uploads {
		if u.foreign {
			done.Foreign = append(done.Foreign, u.path)
		}
		if !u.unneeded {
			done.Kept = append(done.Kept, u.path)
			continue
		}
		if !o.Dry {
			if err := s.bucket.Delete(ctx, u.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
				done.Kept, failed = append(done.Kept, u.path), append(failed, fmt.Errorf("publish: delete: %w", err))
				if ctx.Err() != nil || errors.Is(err, ErrStalled) {
					return done, errors.Join(failed...)
				}
				continue
			}
		}
		done.Deleted, gone = append(done.Deleted, u.path), append(gone, u.name)
	}
	if recorded && len(gone) > 0 {
		failed = append(failed, s.forget(ctx, key, gone))
	}
	return done, errors.Join(failed...)
}

// survey lists the uploads of key, and decides about each.
func (s *Store) survey(ctx context.Context, key string, token uint64, recorded bool, o CollectOptions) ([]upload, error) {
	// The search comes last. Whatever was published before the token was enforced, or before its mark
	// was read, is then in the state that it searches. It also explains best that a right is missing.
	origin, originErr := s.lineage(ctx)
	l, err := s.amendedLedger(ctx, key, recorded)
	if err != nil && client.CodeOf(err) != wire.CodeForbidden {
		return nil, err
	}
	uploads, listErr := s.uploads(ctx, key)
	if listErr != nil {
		return nil, listErr
	}
	referenced, searchErr := s.referenced(ctx, commonText(key))
	if err = cmp.Or(searchErr, originErr, err); err != nil {
		return nil, err
	}
	grace := max(cmp.Or(o.Grace, DefaultGrace), 0)
	young := func(t time.Time) bool { return time.Since(t) < grace }
	var next time.Time // of the upload after u; without a mark, u was replaced about then
	slices.SortFunc(uploads, func(a, b upload) int { return b.modified.Compare(a.modified) })
	for i, u := range uploads {
		m := l.mark(u.name)
		if !origin.owns(key, u, m, o.Adopt) {
			uploads[i].foreign = true
			continue
		}
		replaced := cmp.Or(m.Replaced, next)
		next = u.modified
		publishable := u.token >= token && m.State == ""
		// A restore may have replaced any file, and the ledger with it.
		if referenced[u.id] || publishable || young(u.modified) || young(replaced) || young(origin.restoredAt) {
			continue
		}
		named, err := s.referenced(ctx, uploadID().FindString(u.id)) // only this shows that nobody names it
		if err != nil {
			return nil, err
		}
		uploads[i].unneeded = !named[u.id]
	}
	if now, err := s.lineage(ctx); err != nil {
		return nil, err
	} else if now.storeID != origin.storeID || now.restored != origin.restored {
		return nil, errors.New("publish: nothing was deleted, because the store was restored or replaced meanwhile")
	}
	slices.SortFunc(uploads, func(a, b upload) int { return strings.Compare(a.path, b.path) })
	return uploads, nil
}

// Keys returns the keys that begin with prefix, which ends in a slash, and have
// uploads in the bucket, in order, whatever they are in the store.
func (s *Store) Keys(ctx context.Context, prefix string) ([]string, error) {
	found := map[string]bool{}
	err := s.bucket.List(ctx, wire.KeyPath(prefix), func(object string, _ int64, _ time.Time) error {
		dir, name := path.Split(object)
		key, err := url.PathUnescape(strings.TrimSuffix(dir, "/"))
		if err == nil && directory(key) == dir && uploadName().MatchString(name) {
			found[key] = true
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("publish: list the bucket: %w", err)
	}
	return slices.Sorted(maps.Keys(found)), nil
}

// upload is an object in the directory of a key.
type upload struct {
	path     string
	name     string
	id       string // the name without the token
	token    uint64
	modified time.Time

	foreign, unneeded bool // set by survey
}

// uploadName matches the names that Publish gives, and the temporary ones that buckets derive.
var uploadName = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^([1-9][0-9]{0,19})-(` + uploadID().String() + `(?:\.[0-9a-z]+\.(?:part|tmp))?)$`)
})

// uploads lists the uploads of a key. It ignores objects with other names.
func (s *Store) uploads(ctx context.Context, key string) (all []upload, err error) {
	prefix := directory(key)
	err = s.bucket.List(ctx, prefix, func(path string, _ int64, modified time.Time) error {
		name := strings.TrimPrefix(path, prefix)
		parts := uploadName().FindStringSubmatch(name)
		if parts == nil {
			return nil
		}
		if token, err := strconv.ParseUint(parts[1], 10, 64); err == nil {
			all = append(all, upload{path: path, name: name, id: parts[2], token: token, modified: modified})
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("publish: list the bucket: %w", err)
	}
	return all, nil
}

// amendedLedger returns the ledger of key, brought up to date with the pointer. If save, it also
// stores the changes.
func (s *Store) amendedLedger(ctx context.Context, key string, save bool) (l *ledger, err error) {
	err = again(func() (err error) {
		if l, err = s.ledger(ctx, key); err != nil {
			return err
		}
		current, moved, err := s.current(ctx, key)
		if err != nil || !l.amend(path.Base(current.Object), moved) || !save {
			return err
		}
		return s.save(ctx, l)
	})
	return l, err
}

// current returns the pointer of key, and when the key was last written. The pointer has no object
// if the key is missing or has another kind of value.
func (s *Store) current(ctx context.Context, key string) (p *Pointer, moved time.Time, err error) {
	p = &Pointer{}
	e, err := s.client.Get(ctx, key)
	switch {
	case err == nil:
		if p, err = asPointer(e); errors.Is(err, ErrNotPointer) {
			p = &Pointer{Revision: e.Revision}
		}
	case !notFound(err):
		return nil, moved, err
	}
	h, err := s.client.History(ctx, key)
	if notFound(err) {
		return p, moved, nil // never written
	}
	if err != nil {
		return nil, moved, err
	}
	if moved, err = time.Parse(time.RFC3339Nano, h.At); err != nil {
		return nil, moved, fmt.Errorf("publish: read when %s was written: %w", key, err)
	}
	return p, moved, nil
}

// forget drops the marks of deleted uploads.
func (s *Store) forget(ctx context.Context, key string, names []string) error {
	return again(func() error {
		l, err := s.ledger(ctx, key)
		if err != nil {
			return err
		}
		before := len(l.Marks)
		if l.forget(names); len(l.Marks) == before {
			return nil
		}
		return s.save(ctx, l)
	})
}

// save writes a ledger. It sends no token, because the lock of the pointer doesn't cover the ledger.
func (s *Store) save(ctx context.Context, l *ledger) error {
	write, err := l.op()
	if err == nil {
		_, err = s.client.Txn(ctx, l.key, []client.Op{write})
	}
	return err
}
