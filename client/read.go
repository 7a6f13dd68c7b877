package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
	"github.com/fencekv/fencekv/internal/calltrace"
)

// Entry is a key with its value, as Get returns it.
type Entry struct {
	Key         string
	Value       []byte
	ContentType string // application/octet-stream if the writer gave none
	Revision    uint64 // when the value was written; pass it to AtRevision
	Version     uint64 // how often the key was written
	Token       uint64 // fencing token of the write; 0 if it had none
	MaxToken    uint64 // lower tokens are refused for this key; 0 if none has been used

	StoreRevision uint64        // revision of the whole store at the time of the read
	Age           time.Duration // with Stale: how long ago the node was last known to be current
	Node          string        // name of the node that answered
}

// ReadOption is an option of Get, History, List, All and RequestFate.
type ReadOption func(url.Values)

// Stale lets a node answer from its own copy, without asking the leader. Use it if you prefer an
// old answer to none: it also works while the cluster has no leader. [Entry.Age] says how old the
// answer may be. Without Stale, a read sees every write that was confirmed before the read began.
func Stale() ReadOption { return func(q url.Values) { q.Set("consistency", "stale") } }

// AsOf makes a Get or List return the state at an earlier revision of the store. It returns a
// [CompactedError] if that state is no longer kept.
func AsOf(revision uint64) ReadOption {
	return func(q url.Values) { q.Set("revision", wire.FormatNumber(revision)) }
}

// After makes a List start after key. Pass Page.Next to get the next page.
func After(key string) ReadOption { return func(q url.Values) { q.Set("after", key) } }

// Limit sets how many keys a page of a list can have, from 1 to 1000. Default: 100.
func Limit(n int) ReadOption { return func(q url.Values) { q.Set("limit", strconv.Itoa(n)) } }

// Values adds the values to a list. Read them with ListedKey.Bytes. A page then ends after 4 MiB.
func Values() ReadOption { return func(q url.Values) { q.Set("values", "true") } }

func readQuery(options []ReadOption) url.Values {
	q := url.Values{}
	for _, option := range options {
		option(q)
	}
	return q
}

// Get returns the value of key. It returns a [NotFoundError] if the key does not exist.
func (c *Client) Get(ctx context.Context, key string, options ...ReadOption) (*Entry, error) {
	a, err := c.do(ctx, newGet(key, options))
	if err != nil {
		return nil, err
	}
	if a.compact != nil {
		defer a.recycle()
		return entryOfResult(a), nil
	}
	e := &Entry{
		Key: key, Value: a.Body, ContentType: a.Header.Get("Content-Type"), Node: a.Header.Get(wire.HeaderNode),
	}
	if e.Revision, err = wire.ParseETag(a.Header.Get(wire.HeaderETag)); err != nil {
		return nil, fmt.Errorf("read response: %s: %w", wire.HeaderETag, err)
	}
	var ageMs uint64
	for name, number := range map[string]*uint64{
		wire.HeaderVersion: &e.Version, wire.HeaderToken: &e.Token, wire.HeaderMaxToken: &e.MaxToken,
		wire.HeaderRevision: &e.StoreRevision, wire.HeaderAgeMs: &ageMs,
	} {
		text := a.Header.Get(name)
		if text == "" {
			continue // the value has no token, or the read was not stale
		}
		if *number, err = wire.ParseNumber(text); err != nil {
			return nil, fmt.Errorf("read response: %s: %w", name, err)
		}
	}
	e.Age = time.Duration(ageMs) * time.Millisecond
	return e, nil
}

func newGet(key string, options []ReadOption) Call {
	if len(options) == 0 {
		return newCompact(&link.Call{Op: link.Get, Key: key})
	}
	q := readQuery(options)
	if len(q) == 1 && q.Get("consistency") == "stale" {
		return newCompact(&link.Call{Op: link.Get, Key: key, Stale: true})
	}
	return Call{Method: http.MethodGet, Path: kvPath(key), Query: q}
}

// History lists the changes of a key: the latest one, which may be a delete, and the earlier ones
// whose values are still kept.
type History = wire.Entry

// History returns who changed key, when and why. To read one of the old values, pass its revision
// to Get with AsOf. It returns a [NotFoundError] if the key never existed.
func (c *Client) History(ctx context.Context, key string, options ...ReadOption) (*History, error) {
	q := readQuery(options)
	q.Set("meta", "true")
	return get[History](ctx, c, kvPath(key), q)
}

// Page is one page of a list. Pass Next to After to get the next page. Next is empty on the last
// one.
type Page = wire.List

// ListedKey is one key of a list. Its method Bytes returns the value if you listed with Values.
type ListedKey = wire.ListedKey

// List returns one page of the keys that begin with prefix, in order. An empty prefix means all
// keys. Use All if you don't want to deal with pages.
func (c *Client) List(ctx context.Context, prefix string, options ...ReadOption) (*Page, error) {
	page, _, err := readPage(ctx, c.doTraced, newList(prefix, options), link.TypeList)
	return page.Page, err
}

func newList(prefix string, options []ReadOption) Call {
	return Call{Method: http.MethodGet, Path: wire.RouteKV, Query: listQuery(prefix, options)}
}

func listQuery(prefix string, options []ReadOption) url.Values {
	q := readQuery(options)
	if prefix != "" {
		q.Set("prefix", prefix)
	}
	return q
}

// All yields all keys that begin with prefix, in order. They are all from the same revision of the
// store, even if keys change meanwhile. Only with Stale can a later page be newer than an earlier
// one.
//
// After an error it ends. The error is a [CompactedError] if reading took so long that the store no
// longer keeps that revision, or if the cluster was replaced meanwhile.
func (c *Client) All(ctx context.Context, prefix string, options ...ReadOption) iter.Seq2[ListedKey, error] {
	return func(yield func(ListedKey, error) bool) {
		for page, err := range c.pages(ctx, prefix, options, false) {
			if err != nil {
				yield(ListedKey{}, err)
				return
			}
			for _, key := range page.Keys {
				if !yield(key, nil) {
					return
				}
			}
		}
	}
}

// storePage is a page with the ID of its store. A compact page of a Tree has no Keys.
type storePage struct {
	*Page
	store string
	tree  map[string]TreeKey // replaces Keys
}

// pages yields the pages of All, or with asTree those of Tree. It gets them all from the same node, if
// possible. Only that one keeps the revision of the first page until the last one is read.
func (c *Client) pages(ctx context.Context, prefix string, options []ReadOption, asTree bool) iter.Seq2[storePage, error] {
	return func(yield func(storePage, error) bool) {
		op, form := newList(prefix, options), link.TypeList
		if asTree {
			form = link.TypeTree2
		}
		// Long pages save round trips, but must arrive within a try. So they are only for a fast line.
		mayGrow, grown := !asTree && !op.Query.Has("limit"), false
		for {
			page, answer, err := readPage(ctx, c.do, op, form)
			if grown && errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
				mayGrow = false
				op.Query.Del("limit")
				page, answer, err = readPage(ctx, c.do, op, form)
			}
			if err != nil {
				yield(storePage{}, err)
				return
			}
			grown = mayGrow && time.Since(answer.Sent) < c.cfg.tryTimeout()/20
			calltrace.AddKeys(ctx, len(page.Keys)+len(page.tree))
			if !yield(page, nil) || page.Next == "" {
				return
			}
			next := append(slices.Clip(options), After(page.Next))
			if page.AgeMs == nil { // not a stale read
				next = append(next, AsOf(page.StoreRevision))
			}
			if grown || asTree && page.tree == nil { // pages in JSON are short unless the node gets a limit
				next = append(next, Limit(wire.MaxPage))
			}
			op = newList(prefix, next)
			op.first, op.store = answer.endpoint, page.store
		}
	}
}

// readPage asks for a page in a compact form. The node may respond with JSON instead.
func readPage(ctx context.Context, do func(context.Context, Call) (*Answer, error), op Call, form string) (page storePage, a *Answer, err error) {
	op.Header, op.wantsPage = http.Header{"Accept": {form}}, true
	if a, err = do(ctx, op); err != nil {
		return page, nil, err
	}
	if a.page != nil {
		page = *a.page
	} else {
		page.Page, err = decodeAnswer[Page](a)
	}
	page.store = a.Header.Get(wire.HeaderStore)
	return page, a, err
}
