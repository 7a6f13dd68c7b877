//go:build linux

package system

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

var (
	attackTime = flag.Duration("attack", 0, "how long each attack of TestAttacks lasts; 0 skips it")
	attackOn   = flag.String("attack.on", "", "set by TestAttacks for TestAttacker: the URL of the node")
	attackName = flag.String("attack.name", "", "set by TestAttacks for TestAttacker: the attack")
)

// attackSecret is the environment variable with the secret of the attacker.
const attackSecret = "ATTACK_SECRET"

// attackRounds is how often each attack is measured.
const attackRounds = 5

// attacks are tried one by one.
var attacks = []struct {
	name string
	run  func(*attacker)
}{
	{"nothing", func(*attacker) {}},
	{"1,000 requests a second to another server on this machine", func(a *attacker) {
		other := httptest.NewServer(http.NotFoundHandler())
		defer other.Close()
		a.node = other.URL
		a.guess()
	}},
	{"1,000 wrong secrets a second", (*attacker).guess},
	{"wrong secrets on 30 connections with 240 streams", func(a *attacker) {
		wrong := wire.NewSecret().Text
		for range 30 {
			web := a.web(true)
			a.repeat(240, func() { a.send(web, "GET", "/v1/kv/k", wrong, "") })
		}
	}},
	{"1,000 readers of 4 MiB who read nothing", func(a *attacker) {
		for range 1000 {
			a.connect("GET /v1/kv?prefix=page/&values=true&limit=1000 HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer " + a.secret + "\r\n\r\n")
		}
	}},
	{"12,000 idle connections", func(a *attacker) {
		for range 12_000 {
			a.connect("")
		}
	}},
	{"one ordinary writer", func(a *attacker) {
		web := a.web(false)
		a.repeat(1, func() { a.send(web, "PUT", "/v1/kv/busy", a.secret, "x") })
	}},
	{"one principal who writes as fast as it can", func(a *attacker) {
		web := a.web(false)
		a.repeat(64, func() { a.send(web, "PUT", "/v1/kv/busy", a.secret, "x") })
	}},
}

// TestAttacks tries to exhaust the leader in several ways, from another address than an honest writer. It
// prints what the writer notices. Tests of httpapi and httpapi/server check the answers to the attackers.
//
// The attacker runs in another process with the lowest priority. On a real network, it would not share
// processors with the nodes.
func TestAttacks(t *testing.T) {
	if *attackTime == 0 || *attackOn != "" {
		t.Skip("only measures; make campaign NAME=attacks runs it")
	}
	p99, grown := map[string][]time.Duration{}, map[string][]int64{}
	for range attackRounds {
		for _, attack := range attacks {
			t.Run(attack.name, func(t *testing.T) {
				took, mib := measureAttack(t, attack.name)
				p99[attack.name], grown[attack.name] = append(p99[attack.name], took), append(grown[attack.name], mib)
			})
		}
	}
	for _, attack := range attacks {
		if all := slices.Sorted(slices.Values(p99[attack.name])); len(all) > 0 {
			fmt.Printf("%s: median p99 %s (%s–%s), at most +%d MiB\n", attack.name, all[len(all)/2], all[0], all[len(all)-1], slices.Max(grown[attack.name]))
		}
	}
}

// measureAttack attacks a new cluster, so that no attack pays for the one before. It returns the p99 of
// an honest writer, and how much the memory of the leader has grown.
func measureAttack(t *testing.T, name string) (p99 time.Duration, mib int64) {
	c := harness.StartProtected(t, 3)
	busy := wire.NewSecret()
	everything := []wire.Grant{{Rights: []string{"read", "write"}}}
	change := wire.AccessChange{
		Principals:  []wire.Principal{{Name: "busy", Grants: everything}},
		Credentials: []wire.Credential{{ID: busy.ID, Principal: "busy", Sum: busy.Sum[:]}},
	}
	if a := c.Nodes[0].Send(t, "POST", wire.RouteAccess, nil, change); a.Status != http.StatusOK {
		t.Fatal(a)
	}
	for i := range 16 { // a page of 4 MiB
		if a := c.Nodes[0].Put(t, fmt.Sprint("page/", i), strings.Repeat("x", 256<<10), nil); a.Status != http.StatusCreated {
			t.Fatal(a)
		}
	}
	honest, err := client.New(client.Config{Endpoints: endpoints(c), AuthToken: c.Nodes[0].Secret, Timeout: harness.Patience})
	if err != nil {
		t.Fatal(err)
	}
	defer honest.Close()
	node := c.Leader()
	before := memory(t, node, "VmRSS")
	if err := os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", node.Pid()), []byte("5"), 0o600); err != nil { // resets VmHWM
		t.Fatal(err)
	}
	attacker := exec.Command("nice", "-n", "19", os.Args[0], "-test.run", "^TestAttacker$", "-test.v",
		"-attack", attackTime.String(), "-attack.on", node.URL, "-attack.name", name)
	attacker.Env = append(os.Environ(), attackSecret+"="+busy.Text)
	var answers bytes.Buffer
	attacker.Stdout = &answers
	if err := attacker.Start(); err != nil {
		t.Fatal(err)
	}
	var took []time.Duration
	for end := time.Now().Add(*attackTime); time.Now().Before(end); {
		began := time.Now()
		if _, err := honest.Put(t.Context(), "honest", []byte("x")); err != nil {
			t.Error(err)
		}
		took = append(took, time.Since(began))
	}
	if err := attacker.Wait(); err != nil {
		t.Errorf("the attacker: %v\n%s", err, &answers)
	}
	slices.Sort(took)
	_, got, _ := strings.Cut(answers.String(), "answers: ")
	got, _, _ = strings.Cut(got, "\n")
	t.Logf("%d writes of another; same leader: %t; attackers got %s", len(took), c.Leader() == node, got)
	return took[len(took)*99/100].Round(10 * time.Microsecond), (memory(t, node, "VmHWM") - before) >> 10
}

// TestAttacker is the attacker of TestAttacks.
func TestAttacker(t *testing.T) {
	if *attackOn == "" {
		t.Skip("TestAttacks runs it")
	}
	ctx, stop := context.WithTimeout(t.Context(), *attackTime)
	defer stop()
	a := &attacker{t: t, ctx: ctx, node: *attackOn, secret: os.Getenv(attackSecret), answers: make(map[string]int)}
	for _, attack := range attacks {
		if attack.name == *attackName {
			attack.run(a)
		}
	}
	a.all.Wait()
	t.Log("answers: " + a.summary())
}

// attacker sends requests to a node until ctx ends.
type attacker struct {
	t      *testing.T
	ctx    context.Context
	node   string // its URL
	secret string // of a principal who may read and write
	all    sync.WaitGroup

	mu      sync.Mutex // guards answers
	answers map[string]int
}

// dial connects from an address that nobody else uses.
func (a *attacker) dial(ctx context.Context, network, address string) (net.Conn, error) {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 66)}}
	return dialer.DialContext(ctx, network, address)
}

func (a *attacker) web(http2 bool) *http.Transport {
	var protocols http.Protocols
	protocols.SetHTTP1(!http2)
	protocols.SetUnencryptedHTTP2(http2)
	web := &http.Transport{Protocols: &protocols, DialContext: a.dial, MaxIdleConnsPerHost: 10_000}
	context.AfterFunc(a.ctx, web.CloseIdleConnections)
	return web
}

// guess sends 1,000 wrong secrets a second.
func (a *attacker) guess() {
	web, wrong := a.web(false), wire.NewSecret().Text
	for range time.Tick(time.Millisecond) {
		if a.ctx.Err() != nil {
			return
		}
		a.all.Go(func() { a.send(web, "GET", "/v1/kv/k", wrong, "") })
	}
}

func (a *attacker) repeat(times int, send func()) {
	for range times {
		a.all.Go(func() {
			for a.ctx.Err() == nil {
				send()
			}
		})
	}
}

func (a *attacker) send(web *http.Transport, method, path, secret, body string) {
	r, err := http.NewRequestWithContext(a.ctx, method, a.node+path, strings.NewReader(body))
	if err != nil {
		a.t.Error(err)
		return
	}
	r.Header.Set("Authorization", "Bearer "+secret)
	answer, err := web.RoundTrip(r)
	if err != nil {
		a.count("no answer")
		return
	}
	_, _ = io.Copy(io.Discard, answer.Body)
	answer.Body.Close()
	a.count(strconv.Itoa(answer.StatusCode))
}

// connect sends text on a connection of its own, and reads nothing until the attack ends.
func (a *attacker) connect(text string) {
	conn, err := a.dial(a.ctx, "tcp", strings.TrimPrefix(a.node, "http://"))
	if err != nil {
		a.count("no connection")
		return
	}
	_, _ = io.WriteString(conn, text)
	a.all.Go(func() {
		<-a.ctx.Done()
		_ = conn.SetReadDeadline(time.Now().Add(10 * time.Millisecond))
		start := make([]byte, len("HTTP/1.1 200"))
		switch _, err := io.ReadFull(conn, start); {
		case err == nil:
			a.count(string(start[len("HTTP/1.1 "):]))
		case os.IsTimeout(err):
			a.count("nothing yet")
		default:
			a.count("closed")
		}
		conn.Close()
	})
}

func (a *attacker) count(answer string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.answers[answer]++
}

func (a *attacker) summary() string {
	var text []string
	for _, answer := range slices.Sorted(maps.Keys(a.answers)) {
		text = append(text, fmt.Sprintf("%d × %s", a.answers[answer], answer))
	}
	return strings.Join(text, ", ")
}

// memory returns a line of a process's status, in KiB.
func memory(t *testing.T, n *harness.Node, name string) int64 {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.Pid()))
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := bytes.Cut(status, []byte(name+":"))
	size, err := strconv.ParseInt(string(bytes.Fields(rest)[0]), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return size
}
