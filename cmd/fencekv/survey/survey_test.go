package survey

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// network has nodes at addresses that a test can't listen on.
type network struct {
	nodes       map[string]wire.Status
	credentials sync.Map // the addresses that got one
}

func (n *network) RoundTrip(r *http.Request) (*http.Response, error) {
	address := r.URL.Scheme + "://" + r.URL.Host
	if r.Header.Get("Authorization") != "" {
		n.credentials.Store(address, true)
	}
	status, ok := n.nodes[address]
	if !ok {
		return nil, errors.New("down")
	}
	w := httptest.NewRecorder()
	w.Header().Set(wire.HeaderNode, status.Name)
	err := json.NewEncoder(w).Encode(status)
	return w.Result(), err
}

func (n *network) ask(t *testing.T, plaintext bool, endpoints ...string) ([]*Node, error) {
	t.Helper()
	c, err := client.New(client.Config{Endpoints: endpoints, AuthToken: "secret", AllowPlaintext: plaintext})
	if err != nil {
		t.Fatal(err)
	}
	return Ask(t.Context(), Config{Endpoints: endpoints, Transport: n, Client: c, Timeout: time.Minute})
}

// status is that of a node that knows n1, n2 and so on at these addresses.
func status(name string, committed uint64, addresses ...string) wire.Status {
	s := wire.Status{Name: name, ServerID: name, CommitIndex: committed}
	for i, address := range addresses {
		member := fmt.Sprint("n", i+1)
		s.Members = append(s.Members, wire.Member{Name: member, ServerID: member, HTTPAddress: address})
	}
	return s
}

// If this fails, one node can make operators send their credential to anybody.
func TestWhoGetsTheCredential(t *testing.T) {
	for _, c := range []struct {
		given, learned string
		want           bool
	}{
		{"https://a", "https://a:2", true},
		{"http://127.0.0.1", "http://127.0.0.1:2", true},
		{"https://a", "https://b", false}, // anybody can get a certificate that the system trusts
		{"https://a", "http://a:2", false},
		{"https://a", "http://127.0.0.1", false},
		{"http://127.0.0.1", "http://b", false},
		{"http://a", "http://a:2", false},
	} {
		n := &network{nodes: map[string]wire.Status{c.given: status("n1", 1, c.given, c.learned)}}
		nodes, err := n.ask(t, true, c.given)
		if err != nil {
			t.Fatal(err)
		}
		if _, sent := n.credentials.Load(c.learned); sent != c.want || nodes[1].Withheld == sent {
			t.Errorf("%+v: sent %t, withheld %t", c, sent, nodes[1].Withheld)
		}
	}
	if _, err := new(network).ask(t, false, "http://a"); err == nil || !strings.Contains(err.Error(), "unencrypted") {
		t.Errorf("a given address without TLS: %v", err)
	}
}

// If this fails, a member is missed or counted twice.
func TestEachMemberOnce(t *testing.T) {
	all := []string{"https://a", "https://b", "https://c", "https://d", "https://e"}
	outdated := status("n1", 1, all[:2]...)
	n := &network{nodes: map[string]wire.Status{
		"https://balancer": outdated, "https://a": outdated, "https://b": status("n2", 2, all...),
		"https://tunnel": status("n3", 1), "https://d": outdated,
	}}
	nodes, err := n.ask(t, false, "https://balancer", "https://tunnel", "https://e", "https://typo")
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, n := range nodes {
		got = append(got, fmt.Sprintf("%s %s %v", n.Name, n.Address, n.Err))
	}
	want := []string{
		"n1 https://a <nil>", "n2 https://b <nil>", "n3 https://tunnel <nil>",
		"n4 https://d another node responds there, named n1", "n5 https://e down", " https://typo down",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

// If this fails, a member that is down also counts under its new address, which it could not announce.
func TestStrayAddresses(t *testing.T) {
	known := []string{"https://a", "https://b", "https://old"}
	n := &network{nodes: map[string]wire.Status{"https://a": status("n1", 1, known...), "https://b": status("n2", 1, known...)}}
	for endpoints, want := range map[string][]string{
		"https://a https://b https://new":   {"n1 false", "n2 false", "n3 false", "https://new true"},
		"https://a https://new https://new": {"n1 false", "n2 false", "n3 false", "https://new true"},
		"https://new":                       {"https://new false"}, // nobody knows the members
	} {
		nodes, err := n.ask(t, false, strings.Fields(endpoints)...)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, n := range nodes {
			got = append(got, fmt.Sprint(n, " ", n.Stray))
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s: %s", endpoints, diff)
		}
	}
}
