package fsm_test

import (
	"bytes"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/snapshot"
	"github.com/fencekv/fencekv/test/kit/everyop"
	"github.com/fencekv/fencekv/test/kit/seed"
)

// TestReplicasAgree: replicas must never differ, however each of them got its state. The test
// applies one history command by command, in one batch, and as a follower may do it: decoded from
// the log in groups of any size, with a snapshot installed on the way.
func TestReplicasAgree(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		steps := scripts().Draw(t, "history")
		defer useThresholds(steps)()
		var first, last *fsm.State
		var log []entry
		var decisions []fsm.Decision
		run(t, steps, func(_ *history, e entry, before, after *fsm.State, d fsm.Decision) {
			if first == nil {
				first = before
			}
			last, log, decisions = after, append(log, e), append(decisions, d)
		})
		if first == nil {
			return
		}
		want := image(t, last)
		audit, at := fsm.NewCommand(fsm.Request{}, &fsm.Audit{}), fsm.Position{Index: last.Index() + 1}
		running, _ := last.Apply(at, audit)
		if restarted, _ := reread(t, last).Apply(at, audit); restarted.Sum() != running.Sum() {
			t.Fatal("an audit finds other contents after a restart")
		}
		batch := first.Begin()
		taken := map[*fsm.State][]byte{}
		for i, e := range log {
			same(t, "batch", i, batch.Apply(e.at, e.c), decisions[i])
			if rapid.IntRange(0, 9).Draw(t, "take") == 0 {
				s := batch.State()
				agreeWithHead(t, s, batch.Head())
				taken[s] = image(t, s)
			}
		}
		for s, was := range taken {
			if !bytes.Equal(image(t, s), was) {
				t.Fatal("a state changed when the batch it was taken from went on")
			}
		}
		if !bytes.Equal(image(t, batch.State()), want) {
			t.Fatal("one batch gave another state than one by one")
		}
		snapshotAt := rapid.IntRange(0, len(log)).Draw(t, "snapshot before")
		state := first
		var decoder fsm.Decoder // overwrites each command with the next
		for i := 0; i < len(log); {
			if i <= snapshotAt {
				state = reread(t, state)
			}
			size := min(rapid.IntRange(1, 8).Draw(t, "group"), len(log)-i)
			group := state.Begin()
			group.OmitEach = rapid.Bool().Draw(t, "omit each")
			for _, e := range log[i : i+size] {
				decision := decisions[i]
				if group.OmitEach {
					decision.Each = nil
				}
				same(t, "follower", i, group.Apply(e.at, decoded(t, &decoder, e.c)), decision)
				i++
			}
			state = group.State()
		}
		if !bytes.Equal(image(t, state), want) {
			t.Fatal("a follower came to another state than the leader")
		}
	})
}

func agreeWithHead(t *rapid.T, s *fsm.State, head fsm.Head) {
	t.Helper()
	deadline, _ := s.NextDeadline()
	if head.Index != s.Index() || head.ClockMs != s.ClockMs() || head.Deadline != deadline || head.Settings != s.Settings() {
		t.Fatalf("head %+v is not the state's", head)
	}
	if head.Access.AccessRevision() != s.AccessRevision() || head.Access.LimitsOf("") != fsm.AccessOf(s).LimitsOf("") {
		t.Fatal("head has other rules of access than the state")
	}
	if c := s.Counts(); head.Held != c.Keys+c.Tombstones+c.Fences+c.Requests || head.Locks != c.Locks {
		t.Fatalf("head counts %d things for a snapshot, and the state has %+v", head.Held, c)
	}
	for e := range s.Entries("", "") {
		key := strings.TrimPrefix(e.Key, fsm.SchemaPrefix)
		if want := s.Schema(key) != nil; head.HasSchema(key) != want {
			t.Fatalf("head says that %s has a schema: %t", key, !want)
		}
	}
	for m := range s.Members() {
		if head.Member(m.Name) != m {
			t.Fatalf("head has another member %s", m.Name)
		}
	}
}

func same(t *rapid.T, who string, i int, got, want fsm.Decision) {
	t.Helper()
	h := &history{t: t}
	h.same(who+" decision", got, want)
}

func image(t failer, s *fsm.State) []byte {
	t.Helper()
	var b bytes.Buffer
	if _, err := snapshot.Write(&b, s); err != nil {
		t.Fatalf("write snapshot: %v", err)
	}
	return b.Bytes()
}

func reread(t failer, s *fsm.State) *fsm.State {
	t.Helper()
	next, _, err := snapshot.Read(bytes.NewReader(image(t, s)), snapshot.NoLimit)
	if err != nil {
		t.Fatalf("read snapshot: %v", err)
	}
	return next
}

func decoded(t *rapid.T, decoder *fsm.Decoder, c *fsm.Command) *fsm.Command {
	t.Helper()
	d, err := decoder.Decode(fsm.Encode(c))
	if err != nil {
		t.Fatalf("decode %T: %v", c.Op, err)
	}
	if op, ok := d.Op.(*fsm.Restore); ok { // a node reads it from the parts
		op.Image = c.Op.(*fsm.Restore).Image
	}
	return d
}

// FuzzHistory is TestAgreesWithModel with histories of the fuzzer.
func FuzzHistory(f *testing.F) {
	f.Add([]byte{})
	f.Add(bytes.Repeat([]byte{8, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0}, 4))
	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) <= 256*stepBytes {
			agree(t, script(b), everyop.Tally{}, allLargeForms())
		}
	})
}

// FuzzDecode: no log entry may make Decode panic, or Apply if Validate accepts the command. And
// whatever Decode accepts must stay the same when it is encoded and decoded again.
func FuzzDecode(f *testing.F) {
	for _, op := range everyOp {
		f.Add(fsm.Encode(fsm.NewCommand(fsm.Request{ID: "r", Author: "a", Reason: "why"}, op)))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := fsm.Decode(b)
		if err != nil {
			return
		}
		again := fsm.Encode(c)
		d, err := fsm.Decode(again)
		if err != nil || !bytes.Equal(fsm.Encode(d), again) {
			t.Fatalf("%x decodes to a command that does not encode and decode again: %v", b, err)
		}
		if fsm.Validate(c) == nil {
			fsm.New().Apply(fsm.Position{Index: 1, Term: 1}, c)
		}
	})
}
