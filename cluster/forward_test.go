package cluster

import (
	"bytes"
	"context"
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/transport"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/fsm/codec"
)

// TestReply: a follower must get exactly the leader's decision or error. If it cannot read the
// reply, the outcome is unknown.
func TestReply(t *testing.T) {
	decision := fsm.Decision{
		Op: fsm.KindPut, Outcome: fsm.OutcomeRefused, Code: fsm.StaleOwner, Resource: "k", Token: 5, MaxToken: 7,
		EnforcedBy: &fsm.Enforcement{Resource: "k", Token: 7, Holder: "B"}, Applied: &fsm.Applied{Revision: 3},
	}
	good, err := encodeReply(&decision, nil)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := decodeReply(good); err != nil || !reflect.DeepEqual(got, &decision) {
		t.Errorf("%+v, %v, want %+v", got, err, decision)
	}
	for _, failed := range []*Error{
		{Reason: Overloaded, RetryAfter: time.Second},
		{Reason: Lost, Unknown: true},
		{Reason: NotReady, RetryAfter: time.Second, Err: ErrFilesLost},
		{Reason: TimedOut, Unknown: true, RetryAfter: 250 * time.Millisecond},
	} {
		reply, err := encodeReply(nil, failed)
		if err != nil {
			t.Fatal(err)
		}
		var got *Error
		if _, err := decodeReply(reply); !errors.As(err, &got) || *got != *failed {
			t.Errorf("%v, want %v", err, failed)
		}
	}
	if reply, err := encodeReply(nil, errors.New("broken")); err == nil {
		t.Errorf("an error that says nothing of the outcome was sent as %x", reply)
	}
	for _, bad := range [][]byte{nil, {7}, good[:len(good)-1], {replyError}} {
		var got *Error
		if _, err := decodeReply(bad); !errors.As(err, &got) || !got.Unknown {
			t.Errorf("%x: %v, want an unknown outcome", bad, err)
		}
	}
}

// TestReplyAboutLostFiles: if this fails, a follower doesn't name lost files while it or its leader runs 0.11.0.
func TestReplyAboutLostFiles(t *testing.T) {
	var released codec.Encoder
	released.Byte(1)
	released.String("not_ready")
	released.Bool(false)
	released.Int(999)
	_, refusal := decodeReply(released.Bytes)
	if !errors.Is(refusal, ErrFilesLost) {
		t.Fatalf("decoded %v, want %v", refusal, ErrFilesLost)
	}
	if reply, err := encodeReply(nil, refusal); err != nil || !bytes.Equal(reply, released.Bytes) {
		t.Errorf("encoded %x, %v, want %x", reply, err, released.Bytes)
	}
}

// TestReplyOfNextBuild: if this fails, writes through old nodes fail during an upgrade. The reply
// of a newer leader may have fields that this build doesn't know.
func TestReplyOfNextBuild(t *testing.T) {
	reply, err := encodeReply(&fsm.Decision{Op: fsm.KindPut, Outcome: fsm.OutcomeApplied, Code: "gilded"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	reply = append(reply, 0, 0, 0) // Person, PromisedUntilMs and Repeated, which are left out while they are empty and last
	if d, err := decodeReply(append(reply, "a new field"...)); err != nil || d.Code != "gilded" {
		t.Errorf("%+v, %v", d, err)
	}
}

// TestServeForwarded: a node that does not lead must not forward a command again. It must refuse
// commands that it cannot read, and those that it would refuse from a client.
func TestServeForwarded(t *testing.T) {
	payload := func(c *fsm.Command) []byte { return encodeForwarded(c, time.Minute) }
	n := leading(1, 1<<20)
	n.members.Lead.Store(nil)
	reply, err := answerForwarded(n, payload(command("r")))
	if err != nil {
		t.Fatal(err)
	}
	var failed *Error
	if _, err := decodeReply(reply); !errors.As(err, &failed) || failed.Unknown || len(n.queue.waiting) > 0 {
		t.Errorf("a follower accepted a forwarded command: %v", err)
	}
	n = leading(1, 1<<20)
	for name, bad := range map[string][]byte{
		"nothing":         nil,
		"no command":      {1, 0},
		"half":            payload(command("r"))[:30],
		"invalid command": payload(fsm.NewCommand(fsm.Request{ID: "r"}, &fsm.Put{Key: "//"})),
	} {
		if _, err := answerForwarded(n, bad); err == nil || len(n.queue.waiting) > 0 {
			t.Errorf("%s: %v, %d proposed", name, err, len(n.queue.waiting))
		}
	}
}

// TestForwardedPatience: the leader gives up a forwarded command when its sender no longer waits
// for the answer.
func TestForwardedPatience(t *testing.T) {
	n := leading(1, 1<<20)
	var e codec.Encoder
	e.Int(1)
	e.Blob(fsm.Encode(command("r")))
	reply, err := answerForwarded(n, e.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	var failed *Error
	if _, err := decodeReply(reply); !errors.As(err, &failed) || failed.Reason != TimedOut || failed.Unknown {
		t.Errorf("%v, want timed out and not applied", err)
	}
}

// TestForwardOutcomes: if a call may have reached the leader, the outcome is unknown. If this
// fails, a client is told that its write was not applied although it was.
func TestForwardOutcomes(t *testing.T) {
	for _, c := range []struct {
		name    string
		err     error
		cancel  bool
		reason  Reason
		unknown bool
	}{
		{"not sent", &transport.NotSentError{Err: errors.New("connection broke")}, false, NoLeader, false},
		{"refused unserved", transport.ErrBusy, false, Overloaded, false},
		{"lost", &transport.LostError{Err: errors.New("connection broke")}, false, Lost, true},
		{"remote", &transport.RemoteError{Text: "method unknown"}, false, Lost, true},
		{"caller gone", &transport.LostError{Err: context.Canceled}, true, TimedOut, true},
	} {
		f := &forwarded{}
		f.withdrawn.Store(c.cancel)
		_, err := f.outcome(nil, c.err)
		var failed *Error
		if !errors.As(err, &failed) || failed.Reason != c.reason || failed.Unknown != c.unknown {
			t.Errorf("%s: %v, want %s, unknown %v", c.name, err, c.reason, c.unknown)
		}
	}
}

func answerForwarded(p *proposer, payload []byte) ([]byte, error) {
	return lifetime.AwaitCall(context.Background(), func(done transport.Answer) lifetime.Call {
		p.serveForwarded(payload, done)
		return lifetime.Refused{}
	})
}
