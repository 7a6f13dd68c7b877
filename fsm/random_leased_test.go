package fsm_test

import (
	"fmt"
	"slices"

	"github.com/fencekv/fencekv/fsm"
)

// The draws for keys that expire. Their rules only show after several steps about the same key.

// putWithTTL returns a put with a TTL of two seconds.
func putWithTTL(key, value, lease string) *fsm.Acquire {
	return &fsm.Acquire{Resource: key, Holder: "A", LeaseID: lease, TTLMs: 2_000, Replace: true, Put: &fsm.Put{Key: key, Value: []byte(value)}}
}

// drawTTL gives a key several values with a TTL, of which some are refreshes. An ordinary value may come
// first, and a later level in between.
func drawTTL(a *author, s *fsm.State, id string, c *choices) (ops []fsm.Op) {
	key := pick(c, "app/db/x", "app/y", "app/db/z")
	schema := a.schema(s, key, c)
	if c.of(3) == 0 {
		ops = append(ops, &fsm.Put{Key: key, Value: []byte("o"), Token: newestToken(s, key), Schema: schema})
	}
	for i := range 1 + c.of(5) {
		op := putWithTTL(key, pick(c, "a", "b", "c"), fmt.Sprint(id, "-", i))
		op.Put.Schema, op.TTLMs = schema, pick(c, int64(1_000), 5_000, fsm.MaxTTLMs)
		if ops = append(ops, op); s.Level() == fsm.Level2 && c.of(4) == 0 {
			ops = append(ops, &fsm.Raise{Level: pick(c, fsm.KnownLevel(), fsm.Level3)})
			if c.of(2) == 0 {
				return append(ops, &fsm.Renew{Resource: key, LeaseID: op.LeaseID})
			}
		}
	}
	return ops
}

// drawLifetime does several things to a key that has a TTL, often under a lock.
func drawLifetime(a *author, s *fsm.State, id string, c *choices) (ops []fsm.Op) {
	all := slices.Collect(s.Lifetimes())
	if len(all) == 0 {
		return drawTTL(a, s, id, c)
	}
	l := pick(c, all...)
	key, lease, schema := l.Key, a.lease(s, l.Key, c), a.schema(s, l.Key, c)
	value, revision := "", uint64(0)
	if e := s.Entry(key); e != nil { // a lifetime can outlast the memory of its deleted key
		value, revision = string(e.Now.Data), e.Now.Revision
	}
	if c.of(2) == 0 {
		ops = append(ops, &fsm.Acquire{Resource: pick(c, key, "app/"), Holder: "B", LeaseID: id, TTLMs: 5_000, Mode: fsm.Mode(c.of(2))})
	}
	for i := range 1 + c.of(4) {
		put := &fsm.Put{Key: key, Value: []byte("w"), Schema: schema}
		conditional := putWithTTL(key, value, fmt.Sprint(id, "-", i))
		conditional.Put.Schema, conditional.Put.If = schema, fsm.Condition{Revision: revision}
		ops = append(ops, pick[fsm.Op](c,
			putWithTTL(key, value, fmt.Sprint(id, "-", i)),
			conditional,
			&fsm.Renew{Resource: key, LeaseID: lease},
			&fsm.Release{Resource: key, LeaseID: lease},
			&fsm.Revoke{Resource: key},
			&fsm.Put{Key: key, Value: []byte("n"), Schema: schema, Token: l.Token, Sequence: uint64(c.of(3))},
			&fsm.Delete{Key: key, Token: pick(c, l.Token, 0)},
			&fsm.Touch{Resource: key, Token: l.Token},
			&fsm.Txn{Resource: key, Tokens: []uint64{l.Token}, Ops: []fsm.Op{put}},
			put,
		))
	}
	return ops
}

// drawLasting tries to give a TTL to a key that always needs a token, and that usually has a lasting value.
func drawLasting(a *author, s *fsm.State, id string, c *choices) []fsm.Op {
	key := pick(c, "app/y", "other")
	put := &fsm.Put{Key: key, Value: []byte("o"), Schema: a.schema(s, key, c)}
	withTTL := putWithTTL(key, "t", id)
	withTTL.Put.Schema = put.Schema
	withKey := &fsm.Acquire{Resource: key, Holder: "B", LeaseID: id, Node: "n1", TTLMs: 2_000, WaitMs: pick(c, int64(0), 3_000), Put: put}
	return []fsm.Op{put, &fsm.Require{Resource: key}, pick(c, withTTL, withKey)}
}

// drawnReport belongs to a tree without a quota, because the model charges none for reports.
const drawnReport = "rollouts/web/@consumers/a"

// drawReport writes a report, and then changes it in several ways. Their callers often differ.
func drawReport(_ *author, _ *fsm.State, id string, c *choices) []fsm.Op {
	const key = drawnReport
	ops := []fsm.Op{putWithTTL(key, "a", id)}
	put := &fsm.Put{Key: key, Value: []byte("p")}
	for i := range 2 + c.of(4) {
		lease := fmt.Sprint(id, "-", i)
		ops = append(ops, pick[fsm.Op](c,
			putWithTTL(key, "b", lease),
			put,
			&fsm.Delete{Key: key},
			&fsm.Txn{Resource: key, Ops: []fsm.Op{&fsm.Check{Key: "other", If: fsm.Condition{Absent: true}}, put}},
			&fsm.Acquire{Resource: key, Holder: "B", LeaseID: lease, TTLMs: 1_000},
			&fsm.Acquire{Resource: "rollouts/", Holder: "B", LeaseID: lease, TTLMs: 1_000, Put: put},
		))
	}
	return ops
}

// drawStandby lets a waiter with a key get its lock, and usually confirm that. Its value may be refused by then.
func drawStandby(a *author, s *fsm.State, id string, c *choices) []fsm.Op {
	resource, next := pick(c, "app/db/", "app/db/x"), id+"-next"
	put := &fsm.Put{Key: "app/db/x", Value: []byte("s"), Schema: a.schema(s, "app/db/x", c)}
	return []fsm.Op{
		&fsm.Acquire{Resource: resource, Holder: "A", LeaseID: id, TTLMs: 1_000},
		&fsm.Acquire{Resource: resource, Holder: "B", LeaseID: next, Node: "n1", TTLMs: 5_000, WaitMs: 3_000, Put: put},
		&fsm.Release{Resource: resource, LeaseID: id},
		pick[fsm.Op](c, &fsm.Tick{}, &fsm.Put{Key: "_schema/app/db/x"}, &fsm.Put{Key: put.Key, Token: s.Token() + 2, Schema: put.Schema}),
		&fsm.Renew{Resource: resource, LeaseID: next},
	}[:3+c.of(3)]
}

// drawSlots lets workers ask for different numbers of slots, and frees one.
func drawSlots(_ *author, _ *fsm.State, id string, c *choices) (ops []fsm.Op) {
	for i := range 3 + c.of(3) {
		ops = append(ops, &fsm.Acquire{
			Resource: "app/", Slots: int64(1 + c.of(3)), Holder: "C", LeaseID: fmt.Sprint(id, "-", i), Node: "n1",
			TTLMs: pick(c, int64(1_000), 2_000), WaitMs: 3_000,
		})
	}
	return append(ops, &fsm.Revoke{Resource: fsm.SlotResource("app/", int64(c.of(3)))})
}
