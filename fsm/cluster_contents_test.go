package fsm_test

import (
	"bytes"
	"fmt"
	"reflect"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/snapshot"
)

// visible is a small store. Each of its numbers, texts and flags can be read, or decides a request.
type visible struct {
	Entry     fsm.Entry
	Retained  fsm.RetainedValue
	Fence     fsm.Fence
	Required  string
	Lifetime  fsm.Lifetime
	Waiter    fsm.Waiter
	Policy    fsm.Policy
	Forgotten fsm.Forgetting
	Member    fsm.Member
	Settings  fsm.Settings
}

func newVisible() *visible {
	value := func(version uint64) *fsm.Value {
		return &fsm.Value{Attributes: new(fsm.Attributes), Data: []byte("v"), Version: version, Revision: 10 * version}
	}
	token := fsm.IssuedToken{Token: 3, Delegates: []string{"d"}}
	return &visible{
		Entry:    fsm.Entry{Key: "app/x", Now: value(3), Earlier: []*fsm.Value{value(2)}},
		Retained: fsm.RetainedValue{Key: "app/x", Value: value(1)},
		Fence: fsm.Fence{
			Resource: "job", Enforced: new(fsm.Enforcement), Tokens: []fsm.IssuedToken{token}, Points: []fsm.Point{{}},
			Sequence: new(fsm.Sequence), Lock: &fsm.Lock{Token: 3, DeadlineMs: 9_000},
		},
		Lifetime: fsm.Lifetime{Key: "live", IssuedToken: token, DeadlineMs: 9_000},
		Waiter:   fsm.Waiter{Resource: "job", RequestID: "w", DeadlineMs: 9_000},
		Policy:   fsm.Policy{Prefix: "app/", RetentionMs: 9_000},
		Settings: fsm.DefaultSettings(),
	}
}

// auditedSum returns the sum that a node with these contents notes at its next audit.
func (v *visible) auditedSum(t *testing.T, level uint64) [32]byte {
	b := fsm.NewBuilder(fsm.Header{Level: level, Revision: 99, Token: 9, Settings: v.Settings})
	b.AddEntry(&v.Entry)
	b.AddRetained(&v.Retained)
	b.AddFence(&v.Fence)
	b.AddRequired(v.Required)
	b.AddLifetime(&v.Lifetime)
	b.AddWaiter(&v.Waiter)
	b.AddPolicy(v.Policy)
	b.AddForgetting(v.Forgotten)
	b.AddMember(&v.Member)
	w := newWorld(t)
	var err error
	if w.s, err = b.State(); err != nil {
		t.Fatal(err)
	}
	w.do("", &fsm.Audit{})
	return w.s.LastAudit().Sum
}

// unseen names the fields that the comparison leaves out.
var unseen = map[string]bool{
	// These follow from the keys and locks.
	".Policy.Usage": true, ".Policy.LockBytes": true, ".Policy.RolloutBytes": true,
	// The expiry of the value shows it.
	".Retained.SinceMs": true,
	// These only recognize a resend, or repeat its response.
	".Fence.Lock.RequestID": true, ".Fence.Lock.RenewID": true, ".Fence.Lock.RenewTTLMs": true,
	".Fence.Lock.RenewDeadlineMs": true, ".Fence.Sequence.Key": true, ".Fence.Sequence.Version": true,
	".Fence.Sequence.Created": true, ".Waiter.RequestID": true,
	// These are copied from the log, and show in the lock that the waiter gets.
	".Waiter.LeaseID": true, ".Waiter.TTLMs": true, ".Waiter.Mode": true, ".Waiter.Node": true,
	".Waiter.Credential": true, ".Waiter.Issued": true,
}

// eachField calls visit with each number, text and flag in v.
func eachField(path string, v reflect.Value, visit func(path string, field reflect.Value)) {
	if unseen[path] {
		return
	}
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			eachField(path, v.Elem(), visit)
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			eachField(path+"."+field.Name, value, visit)
		}
	case reflect.Slice:
		for i := range v.Len() {
			eachField(fmt.Sprint(path, "[", i, "]"), v.Index(i), visit)
		}
	case reflect.Array: // a fingerprint, which each command adds
	default:
		visit(path, v)
	}
}

func changeField(field reflect.Value) {
	switch {
	case field.CanInt():
		field.SetInt(field.Int() + 1)
	case field.CanUint():
		field.SetUint(field.Uint() + 1)
	case field.Kind() == reflect.Bool:
		field.SetBool(!field.Bool())
	default:
		field.SetString(field.String() + "x")
	}
}

// If this fails, two nodes give different responses for ever, and nobody notices.
func TestAuditCoversContents(t *testing.T) {
	want := newVisible().auditedSum(t, fsm.Level8)
	if again := newVisible().auditedSum(t, fsm.Level8); again != want {
		t.Fatal("equal stores have different sums")
	}
	eachField("", reflect.ValueOf(newVisible()), func(path string, _ reflect.Value) {
		other := newVisible()
		eachField("", reflect.ValueOf(other), func(at string, field reflect.Value) {
			if at == path {
				changeField(field)
			}
		})
		if other.auditedSum(t, fsm.Level8) == want {
			t.Errorf("the sum doesn't cover %s", path)
		}
	})
}

// If this fails, a node that stores another type for a write is not found if the key is soon overwritten.
func TestSumCoversStoredValues(t *testing.T) {
	sumAfter := func(level uint64, put *fsm.Put) [32]byte {
		w := newWorld(t)
		w.do("", &fsm.Raise{Level: level})
		command := fsm.NewCommand(fsm.Request{ID: "r"}, &fsm.Put{Key: "a", Value: []byte("1")})
		command.Op = put // the fingerprint stays, as it does if two nodes make something else of one entry
		w.is(w.send(command), fsm.OutcomeApplied, fsm.Written)
		return w.s.Sum()
	}
	usual := &fsm.Put{Key: "a", Value: []byte("1"), ValueKind: "number", ContentType: "text/a"}
	for name, other := range map[string]*fsm.Put{
		"data":         {Key: "a", Value: []byte("2"), ValueKind: "number", ContentType: "text/a"},
		"kind":         {Key: "a", Value: []byte("1"), ValueKind: "string", ContentType: "text/a"},
		"content type": {Key: "a", Value: []byte("1"), ValueKind: "number", ContentType: "text/b"},
	} {
		if sumAfter(fsm.Level8, other) == sumAfter(fsm.Level8, usual) {
			t.Errorf("the sum doesn't cover the %s", name)
		}
		if sumAfter(fsm.Level7, other) != sumAfter(fsm.Level7, usual) {
			t.Errorf("the %s changes the sum of level 7, which is released", name)
		}
	}
}

// If this fails, the audits of a large store miss some keys, or a node that restarts between them stops.
func TestAuditsReachEveryKey(t *testing.T) {
	shapes := map[string]struct{ keys, bytes int }{"many keys": {4_500, 1}, "large values": {9, 600_000}}
	for name, shape := range shapes {
		// sumOfRound fills a store of level 7, raises it, and returns its sum after audits of all keys.
		sumOfRound := func(oddKey int, restarts bool) [32]byte {
			b := fsm.NewBuilder(fsm.Header{Level: fsm.Level7, Revision: 9, Settings: fsm.DefaultSettings()})
			for i := range shape.keys {
				v := fsm.Value{Attributes: new(fsm.Attributes), Data: make([]byte, shape.bytes), Version: 1, Revision: 1}
				if i == oddKey {
					v.Data[0] = 1
				}
				b.AddEntry(fsm.NewEntry(fmt.Sprintf("k%04d", i), 1, v))
			}
			w := newWorld(t)
			w.s, _ = b.State()
			w.do("", &fsm.Raise{Level: fsm.Level8})
			for range 3 {
				if restarts {
					w.s = reloaded(t, w.s)
				}
				w.do("", &fsm.Audit{})
			}
			if from := w.s.AuditFrom(); from != "" {
				t.Errorf("%s: three audits have only reached %q", name, from)
			}
			return w.s.Sum()
		}
		want := sumOfRound(-1, false)
		if sumOfRound(-1, true) != want {
			t.Errorf("%s: restarts change the sum", name)
		}
		for _, key := range []int{0, 3, 4, 8, 1_999, 2_000, 4_499} { // at both ends of each audit
			if key < shape.keys && sumOfRound(key, false) == want {
				t.Errorf("%s: no audit has covered key %d", name, key)
			}
		}
	}
}

func reloaded(t *testing.T, s *fsm.State) *fsm.State {
	var file bytes.Buffer
	if _, err := snapshot.Write(&file, s); err != nil {
		t.Fatal(err)
	}
	read, _, err := snapshot.Read(&file, snapshot.NoLimit)
	if err != nil {
		t.Fatal(err)
	}
	return read
}
