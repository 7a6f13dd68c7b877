package publish

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// The ID in the name of an upload says who has written it. It has 32 hexadecimal digits:
//
//	12  of the SHA-256 of the store's ID
//	 8  of the SHA-256 of the key
//	12  random ones
//
// Up to release 0.3.0 all digits were random. The path can't tell the key, because the same object has
// another path under each prefix of the bucket.
const storeDigits, keyDigits = 12, 8

func newUploadID(storeID, key string) string {
	return tag(storeID, storeDigits) + tag(key, keyDigits) + client.NewRequestID()[storeDigits+keyDigits:]
}

func tag(text string, digits int) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])[:digits]
}

// lineage says which store a collection sees, and when a backup last replaced its contents.
type lineage struct {
	storeID    string
	restored   uint64 // all later tokens are higher; 0 without a restore
	restoredAt time.Time
}

func (s *Store) lineage(ctx context.Context) (l lineage, err error) {
	var changes wire.Changes
	l.storeID, err = s.ask(ctx, wire.RouteHistory, url.Values{"prefix": {ledgerPrefix}, "limit": {"1"}}, &changes)
	l.restored = changes.Restored
	if err == nil && changes.RestoredAt != "" {
		l.restoredAt, err = time.Parse(time.RFC3339Nano, changes.RestoredAt)
	}
	return l, err
}

// owns reports whether the lock of key in this store decides about an upload with the mark m. With
// adopt, that includes the uploads of other stores.
func (l lineage) owns(key string, u upload, m mark, adopt bool) bool {
	sameStore := l.storeID != "" && strings.HasPrefix(u.id, tag(l.storeID, storeDigits))
	sameKey := strings.HasPrefix(u.id[storeDigits:], tag(key, keyDigits))
	switch {
	case sameStore:
		return sameKey // otherwise the holder of another lock may be about to publish it
	case sameKey:
		return adopt
	default: // named by an earlier release; a mark from before a restore may be another store's
		return adopt || m.State != "" && u.token > l.restored
	}
}

// ask reads a route into body, and returns the ID of the store that has answered.
func (s *Store) ask(ctx context.Context, route string, query url.Values, body any) (storeID string, err error) {
	a, err := s.client.Do(ctx, client.Call{Method: http.MethodGet, Path: route, Query: query})
	if err != nil {
		return "", err
	}
	if err := json.Unmarshal(a.Body, body); err != nil {
		return "", fmt.Errorf("publish: read %s: %w", route, err)
	}
	return a.Header.Get(wire.HeaderStore), nil
}
