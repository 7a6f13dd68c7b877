package snapshot_test

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/fencekv/fencekv/fsm"
)

// filled returns a T in which all fields have a value, at any depth, and no two have the same. So a
// test notices if the format forgets a field or mistakes it for another, even one that is added
// later.
func filled[T any](from int) *T {
	var v T
	n := from
	fill(reflect.ValueOf(&v).Elem(), &n)
	return &v
}

func fill(v reflect.Value, n *int) {
	if v.Type() == reflect.TypeFor[[]fsm.Decision]() {
		return // Decision.Each is never stored
	}
	*n++
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Uint8:
		v.SetUint(1) // the first of an enumeration, or a byte
	case reflect.Int64, reflect.Int:
		v.SetInt(int64(*n))
	case reflect.Uint64, reflect.Uint16:
		v.SetUint(uint64(*n))
	case reflect.String:
		v.SetString(fmt.Sprint("text ", *n))
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), n)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		for i := range v.Len() {
			fill(v.Index(i), n)
		}
	case reflect.Array:
		for i := range v.Len() {
			*n++
			v.Index(i).SetUint(uint64(*n % 256))
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if name := v.Type().Field(i).Name; name != "Leased" && name != "NoPast" && name != "Kind" && name != "Origin" && name != "HasSpare" && name != "PartOf" && name != "Person" && name != "PromisedUntilMs" && name != "Repeated" { // format 1 has no such values
				fill(v.Field(i), n)
			}
		}
	default:
		panic("a field of a kind the sample does not know: " + v.Type().String())
	}
}

// sample returns a state in which all fields of a snapshot have a value. It sets by hand only what
// must not contradict other fields.
func sample(t testing.TB) *fsm.State {
	t.Helper()
	const high = 1_000_000
	h := filled[fsm.Header](0)
	h.Revision, h.Token, h.Floor, h.Horizon, h.Compacted, h.EventSeq = high, high, high, high-1, high-1, high
	h.Level = fsm.Level1
	b := fsm.NewBuilder(*h)

	live := filled[fsm.Entry](100)
	live.Key, live.Now.Deleted, live.DeletedMs = "app/a", false, 0
	live.Now.Revision, live.Now.Version = 900, 900
	for i, v := range live.Earlier {
		v.Deleted, v.Revision, v.Version = false, uint64(800-i), uint64(800-i)
	}
	deleted := filled[fsm.Entry](200)
	deleted.Key, deleted.Earlier, deleted.Now.Data, deleted.Now.ContentType = "app/b", nil, nil, ""
	b.AddEntry(live)
	b.AddEntry(deleted)

	fence := filled[fsm.Fence](300)
	fence.Resource, fence.MaxToken, fence.Issued = "app/", 10, 30
	fence.Tokens[0].Token, fence.Tokens[1].Token, fence.Lock.Token = 20, 30, 30
	fence.Tokens[0].Released = false
	fence.Points[0].Token, fence.Points[1].Token = 10, 20
	b.AddFence(fence)
	bare := &fsm.Fence{Resource: "bare"}
	b.AddFence(bare)

	b.AddRequired("marked/")
	record := filled[fsm.Record](500)
	record.Key = "app/a\x00request"
	b.AddRecord(record)
	plain := &fsm.Record{Key: "app/b\x00request", Op: fsm.KindPut, Verdict: fsm.VerdictApplied, Revision: record.Revision + 100, Version: 3}
	b.AddRecord(plain)
	waiter := filled[fsm.Waiter](600)
	waiter.Resource = "app/w"
	b.AddWaiter(waiter)
	member := filled[fsm.Member](700)
	b.AddMember(member)
	b.AddPrincipal(filled[fsm.Principal](720))
	b.AddCredential(filled[fsm.Credential](760))
	event := filled[fsm.Event](800)
	event.Decision.Code = fsm.StaleOwner
	event.Decision.LeaseID = "" // never in the evidence
	b.AddEvent(event)
	for n := range uint64(2) {
		part := filled[fsm.Part](900)
		part.Upload, part.Number = "upload", n
		b.AddPart(part)
	}
	state, err := b.State()
	if err != nil {
		t.Fatal(err)
	}
	return state
}

// parts is everything that a snapshot contains.
type parts struct {
	Header   fsm.Header
	Entries  []*fsm.Entry
	Fences   []*fsm.Fence
	Required []string
	Records  []*fsm.Record
	Waiters  []*fsm.Waiter
	Members  []*fsm.Member
	Events   []*fsm.Event
	Parts    []*fsm.Part
	Counts   fsm.Counts
	Due      int64

	Principals  []*fsm.Principal
	Credentials []*fsm.Credential
}

func partsOf(s *fsm.State) parts {
	p := parts{
		Header: s.Header(), Counts: s.Counts(),
		Principals: slices.Collect(s.Principals()), Credentials: slices.Collect(s.Credentials()),
	}
	for one := range s.Entries("", "") {
		p.Entries = append(p.Entries, one)
	}
	for one := range s.Fences("", "") {
		p.Fences = append(p.Fences, one)
	}
	p.Required = slices.Collect(s.Required("", ""))
	for one := range s.Records() {
		p.Records = append(p.Records, one)
	}
	for one := range s.Waiters() {
		p.Waiters = append(p.Waiters, one)
	}
	for one := range s.Members() {
		p.Members = append(p.Members, one)
	}
	for one := range s.Events(0) {
		p.Events = append(p.Events, one)
	}
	p.Parts = s.Staged()
	p.Due, _ = s.NextDeadline()
	return p
}
