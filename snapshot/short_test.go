package snapshot_test

import (
	"bytes"
	"errors"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/state/shortrecord"
	"github.com/fencekv/fencekv/snapshot"
)

// If this fails, a node accepts short request records that no store can have, or more than its memory holds.
func TestShortRecords(t *testing.T) {
	const records = 2_500
	type contents struct {
		level   uint64
		key     shortrecord.Key
		writers []shortrecord.Writer
		last    shortrecord.Record
	}
	record := func(n uint64) shortrecord.Record {
		return shortrecord.Record{Hash: shortrecord.Hash{byte(n), byte(n >> 8)}, Op: uint8(fsm.KindPut), Writer: n % 2, Revision: n}
	}
	file := func(change func(*contents)) []byte {
		c := contents{fsm.Level5, shortrecord.Key{1}, []shortrecord.Writer{{Number: 1}, {Principal: "ann", First: "a", Last: "b"}}, record(records)}
		change(&c)
		b := fsm.NewBuilder(fsm.Header{Level: c.level, Revision: records, Settings: fsm.DefaultSettings()})
		b.SetHashKey(c.key)
		for _, w := range c.writers {
			b.AddShortWriter(false, w)
		}
		for n := uint64(1); n < records; n++ {
			b.AddShortRecord(false, new(record(n)))
		}
		b.AddShortRecord(false, &c.last)
		state, err := b.State()
		if err != nil {
			t.Fatal(err)
		}
		return written(t, state)
	}

	good := file(func(*contents) {})
	read, info, err := snapshot.Read(bytes.NewReader(good), records*shortrecord.Size)
	if err != nil {
		t.Fatal(err)
	}
	if info.Counts.Requests != records || !bytes.Equal(written(t, read), good) {
		t.Errorf("%d records were read, or they give another file", info.Counts.Requests)
	}
	if _, err := snapshot.Verify(bytes.NewReader(good), records*shortrecord.Size-1); !errors.Is(err, snapshot.ErrTooLarge) {
		t.Errorf("above the limit: %v", err)
	}
	for name, change := range map[string]func(*contents){
		"in format 4":        func(c *contents) { c.level = fsm.Level4 },
		"no key":             func(c *contents) { c.key = shortrecord.Key{} },
		"a number twice":     func(c *contents) { c.writers = append(c.writers, shortrecord.Writer{Principal: "bob"}) },
		"an empty range":     func(c *contents) { c.writers[1].First = "c" },
		"no such writer":     func(c *contents) { c.last.Writer = 2 },
		"an acquire":         func(c *contents) { c.last.Op = uint8(fsm.KindAcquire) },
		"a revision twice":   func(c *contents) { c.last.Revision-- },
		"a revision to come": func(c *contents) { c.last.Revision++ },
	} {
		wantCorrupt(t, name, file(change))
	}
}
