package cluster_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/cluster/transport"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/fsm/codec"
	"github.com/fencekv/fencekv/httpapi"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/nodetest"
)

// thief runs with the key of a member. Each record that it gives of itself differs from the one before,
// so the leader always has another one to commit.
type thief struct {
	nodetest.Outsider
	record  fsm.Member
	records atomic.Uint64
}

func (f *thief) ServePeer(context.Context, raft.ServerID, byte, []byte) ([]byte, error) {
	return f.nextRecord(), nil
}

func (f *thief) nextRecord() []byte {
	var e codec.Encoder
	record, n := f.record, f.records.Add(1)
	record.Build, record.Format = fmt.Sprint(n), n%2 // 0 claims that the node has never run
	fsm.EncodeMember(&e, &record)
	return e.Bytes
}

// If this fails, whoever has the key of a removed member can join the cluster again without a secret.
func TestRemovedMemberStaysOut(t *testing.T) {
	c := newTCPCluster(t, "n1")
	leader := c.leader()
	self := leader.Hello()
	guard := fsm.NewCommand(fsm.Request{ID: "guard", Credential: fsm.SocketCredential}, &fsm.ChangeAccess{Control: fsm.SwitchOn})
	if d, err := leader.Propose(t.Context(), time.Minute, guard); err != nil || d.Code != fsm.AccessChanged {
		t.Fatalf("switch access control on: %+v, %v", d, err)
	}
	api, err := httpapi.New(httpapi.Config{Node: leader})
	if err != nil {
		t.Fatal(err)
	}

	port, joiner := newJoiner(t, "n2")
	copied := &thief{
		Outsider: nodetest.Outsider{Cluster: self.ClusterID},
		record:   fsm.Member{Name: joiner.Name, ServerID: joiner.ServerID, RaftAddress: joiner.RaftAddress},
	}
	port.Serve(copied)
	// A request without a credential may have begun before access control was on.
	var refused *cluster.Error
	if _, err := leader.Join(t.Context(), joiner, fsm.Who{}); !errors.As(err, &refused) || refused.Reason != cluster.Unauthenticated {
		t.Fatalf("a stranger's join: %v", err)
	}
	if _, err := leader.Join(t.Context(), joiner, operator); err != nil {
		t.Fatal(err)
	}

	// Announcements are under way all the time, so some arrive while the member is being removed.
	peers := transport.NewPeers(port, 10*time.Second)
	defer peers.Close()
	var announcing sync.WaitGroup
	var announced atomic.Int64
	for range 32 {
		announcing.Go(func() {
			const announce = 3
			for t.Context().Err() == nil {
				_, err := peers.Call(t.Context(), raft.ServerID(self.ServerID), raft.ServerAddress(self.RaftAddress), announce, copied.nextRecord())
				if err == nil {
					announced.Add(1)
				} else if strings.Contains(err.Error(), transport.ErrRemoved.Error()) {
					return
				}
			}
		})
	}
	for announced.Load() < 32 && t.Context().Err() == nil {
		time.Sleep(time.Millisecond)
	}
	if err := leader.Remove(t.Context(), "n2", operator); err != nil {
		t.Fatal(err)
	}
	announcing.Wait()

	body, err := json.Marshal(joiner)
	if err != nil {
		t.Fatal(err)
	}
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "http://127.0.0.1"+wire.RouteMembers, strings.NewReader(string(body)))
	r.Header.Set("Content-Type", wire.TypeJSON)
	answer := httptest.NewRecorder()
	api.ServeHTTP(answer, r)
	if answer.Code != http.StatusUnauthorized {
		t.Errorf("the removed member asks to join: %d %s", answer.Code, answer.Body)
	}
	if members := leader.Members(); len(members) != 1 {
		t.Errorf("the members are %+v", members)
	}
}

// newJoiner returns the port of a new node, and what the node would send to join.
func newJoiner(t *testing.T, name string) (*transport.Port, cluster.Joiner) {
	identity := cluster.NewIdentity(name)
	port, err := transport.Listen(transport.Config{Bind: "127.0.0.1:0", Self: identity.ServerID(), Key: identity.PrivateKey()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = port.Close() })
	return port, cluster.Joiner{Name: name, ServerID: string(identity.ServerID()), RaftAddress: port.Addr().String()}
}

// newcomer is a member without a vote that answers only one method. It calls asked before it does.
type newcomer struct {
	nodetest.Outsider
	method byte
	answer []byte
	asked  func() error
}

func (n *newcomer) ServePeer(_ context.Context, _ raft.ServerID, method byte, _ []byte) ([]byte, error) {
	if method != n.method {
		return nil, errors.ErrUnsupported
	}
	return n.answer, n.asked()
}

// If this fails, a member that delays an answer until it is removed gets its record back.
func TestRemovedMemberGetsNoRecord(t *testing.T) {
	const announce, record = 3, 10 // methods
	leader := newTCPCluster(t, "n1").leader()
	self := leader.Hello()
	port, joiner := newJoiner(t, "n2")
	var e codec.Encoder
	fsm.EncodeMember(&e, &fsm.Member{Name: "n2", ServerID: joiner.ServerID, Format: 1})
	remove := func() error { return leader.Remove(t.Context(), "n2", operator) }
	port.Serve(&newcomer{nodetest.Outsider{Cluster: self.ClusterID}, record, e.Bytes, remove})
	if _, err := leader.Join(t.Context(), joiner, operator); err != nil {
		t.Fatal(err)
	}
	_, err := leader.ServePeer(t.Context(), raft.ServerID(joiner.ServerID), announce, e.Bytes)
	if state, _ := leader.Stale(); state.Member("n2") != nil {
		t.Errorf("n2 has the record %+v: %v", state.Member("n2"), err)
	}
}

// If this fails, a new member that is removed just before it gets its vote comes back as a voter.
func TestRemovedMemberGetsNoVote(t *testing.T) {
	leader := newTCPCluster(t, "n1").leader()
	join := func(name string, asked func() error) {
		port, joiner := newJoiner(t, name)
		const applied = 4 // the method
		var index codec.Encoder
		index.Uint(1)
		port.Serve(&newcomer{nodetest.Outsider{Cluster: leader.ClusterID()}, applied, index.Bytes, asked})
		if _, err := leader.Join(t.Context(), joiner, operator); err != nil {
			t.Fatal(err)
		}
	}
	// The leader asks one member after the other. So when it asks n3, it has finished with n2.
	var removed atomic.Bool
	finished, finish := context.WithTimeout(t.Context(), 30*time.Second)
	defer finish()
	join("n3", func() error {
		if removed.Load() {
			finish()
		}
		return errors.New("not ready")
	})
	join("n2", func() error {
		defer removed.Store(true)
		return leader.Remove(t.Context(), "n2", operator)
	})
	<-finished.Done()
	for _, m := range leader.Members() {
		if m.Name == "n2" {
			t.Errorf("n2 is a member again: %+v", m)
		}
	}
}
