package format1

import (
	"errors"
	"io"
	"maps"
	"slices"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/fsm/codec"
	"github.com/fencekv/fencekv/snapshot"
)

// Store is the contents of a backup of format 1. It has no members, no waiters and no unfinished
// upload, because those belong to the processes of the old cluster.
type Store struct {
	Header  fsm.Header // may be changed before State
	Waiters int64      // acquires that were waiting
	Foreign []string   // keys whose tokens came from another issuer, in order

	entries  map[string]*fsm.Entry
	fences   map[string]*fence
	absents  []absent
	requests []*request // oldest first
	events   []*fsm.Event

	attributes map[fsm.Attributes]*fsm.Attributes // shared by the values
	size       int64                              // of the records so far, about as fsm.Counts has it

	visit func(*fsm.Entry) // if set, it gets the entries, and the store keeps only the header
}

func newStore() *Store {
	return &Store{
		entries: map[string]*fsm.Entry{}, fences: map[string]*fence{},
		attributes: map[fsm.Attributes]*fsm.Attributes{},
	}
}

var errTwice = errors.New("a key or resource has two records")

// add decodes one record.
func (s *Store) add(kind byte, fields []byte) error {
	d := codec.NewDecoder(fields)
	if s.visit != nil && kind != kindHeader {
		return s.scan(kind, d)
	}
	switch kind {
	case kindHeader:
		s.Header = decodeHeader(d)
	case kindEntry:
		e := decodeEntry(d, s.attributes)
		if s.entries[e.Key] != nil {
			return errTwice
		}
		s.entries[e.Key] = e
		s.size += e.Size()
	case kindFence:
		f := decodeFence(d)
		if s.fences[f.Resource] != nil {
			return errTwice
		}
		s.fences[f.Resource] = f
		s.size += f.Size()
	case kindAbsent:
		s.absents = append(s.absents, decodeAbsent(d))
		s.size += fsm.RequiredSize("") + int64(len(fields))
	case kindRequest:
		r := decodeRequest(d)
		s.requests = append(s.requests, r)
		s.size += r.Size()
	case kindEvent:
		if len(s.events) == maxEvents || len(fields) > maxText {
			return errLength
		}
		s.events = append(s.events, decodeEvent(d))
	case kindWaiter:
		s.Waiters++
		d.SkipRest()
	default:
		d.SkipRest()
	}
	return d.Close()
}

// scan passes an entry to visit, and skips other records.
func (s *Store) scan(kind byte, d *codec.Decoder) error {
	if kind == kindEntry {
		clear(s.attributes)
		s.visit(decodeEntry(d, s.attributes))
	} else {
		d.SkipRest()
	}
	return d.Close()
}

// State returns the contents as a state. The error is a *snapshot.CorruptError if they contradict
// each other, which a correct checksum does not rule out.
func (s *Store) State() (*fsm.State, error) {
	b := fsm.NewBuilder(s.Header)
	for _, key := range slices.Sorted(maps.Keys(s.entries)) {
		b.AddEntry(s.entries[key])
	}
	for _, resource := range slices.Sorted(maps.Keys(s.fences)) {
		f := s.fences[resource]
		if f.required {
			b.AddRequired(resource)
		}
		if !f.required || f.MaxToken > 0 || f.Issued > 0 {
			b.AddFence(&f.Fence)
		}
	}
	for _, r := range s.requests {
		b.AddRecord(&r.Record)
	}
	for _, e := range s.events {
		b.AddEvent(e)
	}
	state, err := b.State()
	if err != nil {
		return nil, &snapshot.CorruptError{Kind: kindNames[kindRequest], Err: err}
	}
	return state, checkState(state)
}

// checkState returns an error if a node would refuse a snapshot of state.
func checkState(state *fsm.State) error {
	r, w := io.Pipe()
	defer r.Close()
	go func() {
		_, err := snapshot.Write(w, state)
		w.CloseWithError(err)
	}()
	_, err := snapshot.Verify(r, snapshot.NoLimit)
	return err
}
