package publish

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"sync"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

var (
	// uploadID matches the part of an upload's name after the token. Release 0.1.0 wrote its
	// request IDs with dashes.
	uploadID = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`[0-9a-f]{8}(?:-?[0-9a-f]{4}){3}-?[0-9a-f]{12}-[0-9a-f]{64}`)
	})
	// neverEscaped matches text that looks the same in JSON, YAML and URLs.
	neverEscaped = regexp.MustCompile(`[A-Za-z0-9._-]+`)
)

// commonText returns a text that the usual paths of all uploads of key have. One search for it finds most of those
// that are in use. It proves nothing about the others, because a value may address them in another way.
func commonText(key string) string {
	text := "-" // is in the name of every upload
	for _, part := range neverEscaped.FindAllString(directory(key), -1) {
		if len(part) >= len(text) {
			text = part[:min(len(part), maxKey)]
		}
	}
	return text
}

// referenced returns the IDs of the uploads that are named in a value with text. It searches every kept version of
// every key at one revision. The content type doesn't matter, because a copy of a pointer may have lost it.
func (s *Store) referenced(ctx context.Context, text string) (ids map[string]bool, err error) {
	for range tries {
		ids, err = s.search(ctx, text)
		if client.CodeOf(err) != wire.CodeCompacted {
			break
		}
	}
	problem, refused := errors.AsType[*client.Problem](err)
	switch {
	case err == nil:
		return ids, nil
	case refused && problem.Code == wire.CodeForbidden:
		problem.Detail = "nothing was deleted, because any key may name a file: " + problem.Detail
	}
	return nil, fmt.Errorf("publish: find the keys that name a file: %w", err)
}

// search returns the IDs of uploads in the kept versions that contain text.
func (s *Store) search(ctx context.Context, text string) (map[string]bool, error) {
	ids := map[string]bool{}
	mentions := func(q url.Values) { q.Set("mentions", text) }
	for version, err := range s.client.All(ctx, "", mentions, client.Values(), client.Limit(wire.MaxPage)) {
		if err != nil {
			return nil, err
		}
		if isLedger(version.Key) && version.ContentType != PointerType {
			continue
		}
		value, err := version.Bytes()
		if err != nil {
			return nil, err
		}
		for _, id := range uploadID().FindAll(value, -1) {
			ids[string(id)] = true
		}
	}
	return ids, nil
}
