package snapshot_test

import (
	"bytes"
	"fmt"
	"reflect"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/snapshot"
)

// spacious returns the sample with two records of each kind. Its numbers are far apart, so that
// each can be changed alone without contradicting another.
func spacious(t testing.TB) parts {
	t.Helper()
	p := partsOf(sample(t))
	p.Fences[0].Issued = 40
	p.Fences[0].Points[0].Token, p.Fences[0].Points[1].Token = 1, 1
	p.Entries[0].Earlier[1].Revision, p.Entries[0].Earlier[1].Version = 700, 700
	p.Required = append(p.Required, "later/")
	p.Waiters = append(p.Waiters, &fsm.Waiter{Resource: "app/x", RequestID: "r", LeaseID: "l", Order: 1})
	p.Members = append(p.Members, &fsm.Member{Name: "z"})
	p.Principals = append(p.Principals, &fsm.Principal{Name: "z"})
	p.Credentials = append(p.Credentials, &fsm.Credential{ID: "z"})
	p.Events = append(p.Events, &fsm.Event{Seq: p.Events[0].Seq + 10, Decision: &fsm.Decision{Op: fsm.KindTick}})
	return p
}

// stateOf makes a state of parts, even if they contradict each other.
func stateOf(t testing.TB, p parts) *fsm.State {
	t.Helper()
	b := fsm.NewBuilder(p.Header)
	for _, one := range p.Entries {
		b.AddEntry(one)
	}
	for _, one := range p.Fences {
		b.AddFence(one)
	}
	for _, one := range p.Required {
		b.AddRequired(one)
	}
	for _, one := range p.Records {
		b.AddRecord(one)
	}
	for _, one := range p.Waiters {
		b.AddWaiter(one)
	}
	for _, one := range p.Members {
		b.AddMember(one)
	}
	for _, one := range p.Principals {
		b.AddPrincipal(one)
	}
	for _, one := range p.Credentials {
		b.AddCredential(one)
	}
	for _, one := range p.Events {
		b.AddEvent(one)
	}
	for _, one := range p.Parts {
		b.AddPart(one)
	}
	s, err := b.State()
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// neverNil has the pointers that are never nil in a state.
var neverNil = map[string]bool{"Entry.Now": true, "Value.Attributes": true, "Entry.Earlier[]": true, "Fence.Enforced": true, "Event.Decision": true}

// change sets one field to another value.
type change struct {
	field string
	apply func()
}

// changes returns a change for each field of the struct v, at any depth.
func changes(v reflect.Value) (all []change) {
	for i := range v.NumField() {
		all = append(all, changesOf(v.Type().Name()+"."+v.Type().Field(i).Name, v.Field(i))...)
	}
	return all
}

func changesOf(name string, v reflect.Value) (all []change) {
	one := func(apply func()) { all = append(all, change{name, apply}) }
	switch v.Kind() {
	case reflect.Bool:
		one(func() { v.SetBool(!v.Bool()) })
	case reflect.Uint8:
		// All of them are 1 in the sample, so another value shows if one is mistaken for another.
		one(func() { v.SetUint(v.Uint() + 1) })
	case reflect.Uint64, reflect.Uint16:
		one(func() { v.SetUint(v.Uint() + 1) })
	case reflect.Int64:
		one(func() { v.SetInt(-v.Int() - 1) })
	case reflect.String:
		one(func() { v.SetString(v.String() + "x") })
	case reflect.Pointer:
		if !neverNil[name] {
			one(func() { v.SetZero() })
		}
		all = append(all, changes(v.Elem())...)
	case reflect.Slice:
		one(func() { v.SetZero() })
		for i := range v.Len() {
			all = append(all, changesOf(name+"[]", v.Index(i))...)
		}
	case reflect.Array: // a sum is written as a whole
		one(func() {
			for i := range v.Len() {
				v.Index(i).SetUint(v.Index(i).Uint() ^ 0xff)
			}
		})
	case reflect.Struct:
		all = append(all, changes(v)...)
	default:
		panic("a field of a kind the test does not know: " + v.Type().String())
	}
	return all
}

// changedTogether has the fields that must change for all parts of an upload at once.
var changedTogether = map[string]bool{"Part.Upload": true, "Part.Number": true, "Part.Data": true}

func everyChange(p *parts) (all []change) {
	for _, record := range []any{
		&p.Header, p.Entries[0], p.Fences[0], p.Records[0], p.Waiters[0], p.Members[0], p.Events[0], p.Parts[0],
		p.Principals[0], p.Credentials[0],
	} {
		all = append(all, changes(reflect.ValueOf(record).Elem())...)
	}
	return all
}

// TestEveryField: a field that is missing in the format, or mistaken for another, would be lost
// with the next restart. The test changes one field at a time and reads it back.
func TestEveryField(t *testing.T) {
	first := spacious(t)
	base := written(t, stateOf(t, first))
	for i := range everyChange(&first) {
		p := spacious(t)
		c := everyChange(&p)[i]
		if changedTogether[c.field] || c.field == "Decision.Each" { // which is never stored
			continue
		}
		if c.field == "Header.ClockMs" { // the clock never turns below zero
			p.Header.ClockMs++
		} else {
			c.apply()
		}
		state := stateOf(t, p)
		file := written(t, state)
		if bytes.Equal(file, base) {
			t.Errorf("%s (change %d): makes no difference to the file", c.field, i)
		}
		read, _, err := snapshot.Read(bytes.NewReader(file), snapshot.NoLimit)
		if err != nil {
			t.Errorf("%s (change %d): %v", c.field, i, err)
		} else if diff := difference(state, read); diff != "" {
			t.Errorf("%s (change %d): (-written +read)\n%s", c.field, i, diff)
		}
	}
}

// TestInfo: Write, Read and Verify must describe a file in the same way, and as the state is.
func TestInfo(t *testing.T) {
	state := stateOf(t, spacious(t))
	var file bytes.Buffer
	wrote, err := snapshot.Write(&file, state)
	if err != nil {
		t.Fatal(err)
	}
	h := state.Header()
	want := snapshot.Info{
		Format: 1, ClusterID: h.ClusterID, Epoch: h.Epoch, Index: h.Index, Revision: h.Revision, Token: h.Token,
		ClockMs: h.ClockMs, Counts: state.Counts(), Bytes: int64(file.Len()), Checksum: wrote.Checksum,
		AccessControl: h.AccessControl,
	}
	_, read, readErr := snapshot.Read(bytes.NewReader(file.Bytes()), snapshot.NoLimit)
	verified, verifyErr := snapshot.Verify(bytes.NewReader(file.Bytes()), snapshot.NoLimit)
	for who, got := range map[string]snapshot.Info{"Write": wrote, "Read": read, "Verify": verified} {
		if got != want {
			t.Errorf("%s says\n%+v, want\n%+v (read: %v, verify: %v)", who, got, want, readErr, verifyErr)
		}
	}
	sums := map[uint32]string{wrote.Checksum: "the sample"}
	for n := range 100 {
		p := spacious(t)
		p.Header.Index = uint64(1_000 + n)
		info, err := snapshot.Write(&bytes.Buffer{}, stateOf(t, p))
		if other := sums[info.Checksum]; err != nil || other != "" {
			t.Fatalf("index %d has the checksum of %s: %v", p.Header.Index, other, err)
		}
		sums[info.Checksum] = fmt.Sprint("index ", p.Header.Index)
	}
}
