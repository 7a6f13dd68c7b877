package server_test

import (
	"bufio"
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"fmt"
	"io"
	"math/big"
	"net/http"
	"net/url"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/cmd/fencekv/authority"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/server"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/snapshot"
	"github.com/fencekv/fencekv/test/kit/proxy"
)

// site is a cluster of three nodes with TLS and access control.
type site struct {
	t       *testing.T
	nodes   []*server.Server // the first one leads
	signer  tls.Certificate  // the CA of nodes and clients
	client  *http.Client     // without a certificate
	secrets map[string]wire.Secret
	clients map[string]*http.Client // of the callers with a certificate
	log     record                  // of all nodes, and their answers
	audit   record
	hosts   proxy.Hosts
}

// record collects what is written. It is an audit log, too.
type record struct {
	mu   sync.Mutex
	text strings.Builder
}

func (r *record) Write(b []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.text.Write(b)
}

func (r *record) String() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.text.String()
}

func (r *record) Change(line []byte)  { r.Write(line) }
func (r *record) Refusal(line []byte) { r.Write(line) }
func (r *record) Dropped() uint64     { return 0 }

func newSite(t *testing.T) *site {
	t.Helper()
	s := &site{t: t, secrets: make(map[string]wire.Secret), clients: make(map[string]*http.Client)}
	ca, err := authority.Create(filepath.Join(t.TempDir(), "tls"))
	s.must(err)
	s.signer, err = tls.LoadX509KeyPair(ca.CAKey(), ca.CAKey())
	s.must(err)
	issued, err := ca.Node("n1", nil)
	s.must(err)
	s.client = s.newClient()
	for i := range 3 {
		o := server.Options{HTTP: "127.0.0.1:0", TLS: issued.Files(), AuditLog: &s.audit, MaxFromAddress: maxFromAddress, Node: cluster.Config{
			Name: fmt.Sprint("n", i+1), Dir: t.TempDir(), RaftBind: "127.0.0.1:0", Build: "test", SmallNumbers: true, MaxSize: 8 << 20,
			RTT:  50 * time.Millisecond, // so that a busy machine needs no elections
			HTTP: s.client.Transport.(*http.Transport), Logger: hclog.New(&hclog.LoggerOptions{Output: &s.log, Level: hclog.Trace}),
		}}
		o.Listener = s.hosts.Listen(t)
		if i > 0 {
			o.Node.Join = s.nodes[0].URL
		}
		node, err := server.Start(o)
		s.must(err)
		t.Cleanup(func() { node.Close(10 * time.Second) })
		s.nodes = append(s.nodes, node)
		s.await(func(ctx context.Context) bool {
			settled := 0
			for _, m := range node.Node.Members() {
				if m.Voter && m.Build != "" { // it has announced itself
					settled++
				}
			}
			return settled == len(s.nodes) && node.Node.Ready(ctx) == nil
		})
	}
	s.switchOn()
	return s
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) await(condition func(context.Context) bool) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	for !condition(ctx) {
		if ctx.Err() != nil {
			s.t.Fatal("it takes more than a minute")
		}
		time.Sleep(10 * time.Millisecond)
	}
}

func (s *site) newClient(certificates ...tls.Certificate) *http.Client {
	trusted := x509.NewCertPool()
	trusted.AddCert(s.signer.Leaf)
	return &http.Client{Transport: &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: trusted, Certificates: certificates}, MaxConnsPerHost: 8, MaxIdleConnsPerHost: 8,
	}}
}

// certify gives a caller a client certificate. Its URI names a principal, unless that is empty.
func (s *site) certify(caller, principal string, lasts time.Duration) {
	s.t.Helper()
	leaf := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "ops"}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		NotBefore: time.Now().Add(-time.Minute), NotAfter: time.Now().Add(lasts),
	}
	if principal != "" {
		leaf.URIs = []*url.URL{{Scheme: "fencekv", Host: "principal", Path: "/" + principal}}
	}
	public, key, err := ed25519.GenerateKey(nil)
	s.must(err)
	encoded, err := x509.CreateCertificate(rand.Reader, leaf, s.signer.Leaf, public, s.signer.PrivateKey)
	s.must(err)
	s.clients[caller] = s.newClient(tls.Certificate{Certificate: [][]byte{encoded}, PrivateKey: key})
}

// switchOn turns access control on, and gives the callers their credentials.
func (s *site) switchOn() {
	s.t.Helper()
	op := &fsm.ChangeAccess{Control: fsm.SwitchOn}
	for name, p := range map[string]fsm.Principal{
		"ops":  {Grants: []fsm.Grant{{Rights: fsm.ParseRight("read,write,lock,admin,backup,restore,members,access,metrics")}}},
		"bill": {Grants: []fsm.Grant{{Prefix: "app/bill/", Rights: fsm.RightRead | fsm.RightWrite | fsm.RightLock}}},
		"web":  {Grants: []fsm.Grant{{Prefix: "app/web/", Rights: fsm.RightRead}}},
		"bak":  {Grants: []fsm.Grant{{Rights: fsm.RightBackup}}},
		"void": {Since: time.Now().Add(time.Hour).UnixMilli()},
	} {
		p.Name, s.secrets[name] = name, wire.NewSecret()
		op.Principals = append(op.Principals, p)
		op.Credentials = append(op.Credentials, fsm.Credential{ID: s.secrets[name].ID, Principal: name, Sum: s.secrets[name].Sum})
	}
	old := wire.NewSecret()
	op.Credentials = append(op.Credentials, fsm.Credential{ID: old.ID, Principal: "ops", Sum: old.Sum, Expires: time.Now().Add(-time.Minute).UnixMilli()})
	s.change(op)
	s.secrets["expired"], s.secrets["unknown"], s.secrets["two"] = old, wire.NewSecret(), s.secrets["web"]
	s.certify("two", "bill", time.Hour)
	s.certify("common name", "", time.Hour)
	s.certify("issued before since", "void", time.Hour)
}

// change proposes op as the owner of the leader's machine.
func (s *site) change(op fsm.Op) {
	s.t.Helper()
	c := fsm.NewCommand(fsm.Request{ID: wire.NewSecret().ID, Credential: fsm.SocketCredential}, op)
	s.await(func(ctx context.Context) bool {
		leads := func(one *server.Server) bool { return one.Node.IsLeader() }
		at := slices.IndexFunc(s.nodes, leads)
		if at < 0 {
			return false
		}
		d, err := s.nodes[at].Node.Propose(ctx, time.Minute, c)
		if err == nil && d.Outcome == fsm.OutcomeRefused {
			s.t.Fatalf("%+v", d)
		}
		return err == nil
	})
}

// send sends a request, which is a method, a path, and headers on further lines. It returns the
// answer with its whole body.
func (s *site) send(who string, node *server.Server, request, body string) (*http.Response, string) {
	s.t.Helper()
	answer := s.open(who, node, request, body)
	text, err := io.ReadAll(answer.Body)
	s.must(err)
	return answer, string(text)
}

// unsent is the body of a request that announces a gigabyte and sends nothing.
const unsent = "unsent"

// open is send for an answer that does not end. While the nodes elect a leader, it tries again.
func (s *site) open(who string, node *server.Server, request, body string) (answer *http.Response) {
	s.t.Helper()
	s.await(func(context.Context) bool {
		answer = s.try(who, node, request, body)
		if answer.StatusCode != http.StatusServiceUnavailable {
			return true
		}
		io.Copy(io.Discard, answer.Body) // keeps the connection, whose certificate may have expired
		answer.Body.Close()
		return false
	})
	return answer
}

func (s *site) try(who string, node *server.Server, request, body string) *http.Response {
	s.t.Helper()
	line, headers, _ := strings.Cut(request, "\n")
	method, path, _ := strings.Cut(line, " ")
	r, err := http.NewRequestWithContext(s.t.Context(), method, node.URL+path, strings.NewReader(body))
	s.must(err)
	if body == unsent {
		r.Body, _ = io.Pipe()
		r.ContentLength = 1 << 30
	}
	if secret, known := s.secrets[who]; known {
		r.Header.Set("Authorization", "Bearer "+secret.Text)
	}
	r.Header.Set("Accept", wire.TypeLines)
	for header := range strings.Lines(headers) {
		name, value, _ := strings.Cut(strings.TrimSpace(header), ": ")
		r.Header.Add(name, value)
	}
	r.Host = r.Header.Get("Host")
	if strings.HasPrefix(body, "{") && r.Header.Get("Content-Type") == "" {
		r.Header.Set("Content-Type", wire.TypeJSON)
	}
	client := s.clients[who]
	if client == nil {
		client = s.client
	}
	answer, err := client.Do(r)
	s.must(err)
	s.t.Cleanup(func() { answer.Body.Close() })
	return answer
}

// attack is a request that must be refused, with the exact code.
type attack struct {
	who, request, body string
	code               wire.Code
}

// attacks are refused before they are in the log.
var attacks = []attack{
	// Web pages in the browser of somebody who may do everything.
	{"ops", "GET /v1/kv/app/web/x\nHost: evil.example", "", wire.CodeWrongHost},
	{"ops", "PUT /v1/kv/app/web/x\nOrigin: https://evil.example", "1", wire.CodeForbidden},
	{"ops", "POST /v1/revoke/app/web/x\nSec-Fetch-Site: same-site", "", wire.CodeForbidden},
	{"ops", "GET /v1/backup\nSec-Fetch-Site: cross-site", "", wire.CodeForbidden},
	{"ops", "OPTIONS /v1/kv/app/web/x\nOrigin: https://evil.example\nAccess-Control-Request-Method: PUT", "", wire.CodeMethodNotAllowed},
	{"ops", "POST /v1/acquire/app/web/x\nContent-Type: text/plain", `{"holder":"W","ttlMs":1000}`, wire.CodeUnsupportedMedia},

	// Wrong credentials.
	{"", "GET /v1/kv/app/bill/x", "", wire.CodeUnauthenticated},
	{"", "PUT /v1/kv/app/bill/x", "1", wire.CodeUnauthenticated},
	{"", "POST /v1/txn", "{}", wire.CodeUnauthenticated},
	{"unknown", "GET /v1/kv/app/bill/x", "", wire.CodeUnauthenticated},
	{"expired", "GET /v1/kv/app/bill/x", "", wire.CodeUnauthenticated},
	{"common name", "GET /v1/kv/app/bill/x", "", wire.CodeUnauthenticated},
	{"issued before since", "GET " + wire.RouteWhoami, "", wire.CodeUnauthenticated},
	{"two", "GET /v1/kv/app/bill/x", "", wire.CodeInvalidRequest},
	{"bill", "GET /v1/kv/app/bill/x\nAuthorization: Bearer SECRET", "", wire.CodeInvalidRequest},
	{"", "GET /v1/kv/app/bill/x\nAuthorization: Basic SECRET", "", wire.CodeInvalidRequest},
	{"", "GET /v1/kv/app/bill/x?token=SECRET", "", wire.CodeInvalidRequest},
	{"bill", "GET /v1/kv/app/web/x\nFencekv-Principal: ops", "", wire.CodeInvalidRequest},
	{"bill", "GET /v1/kv/app/web/x\nFencekv-Forwarded: n1", "", wire.CodeInvalidRequest},

	// Keys of others, and other ways to write them.
	{"bill", "GET /v1/kv/app/bill2/x", "", wire.CodeForbidden},
	{"bill", "PUT /v1/kv/app/bill", "1", wire.CodeForbidden},
	{"bill", "DELETE /v1/kv/app/BILL/x", "", wire.CodeForbidden},
	{"bill", "GET /v1/kv/app/bill/../web/x", "", wire.CodeInvalidRequest},
	{"bill", "GET /v1/kv/app/bill/%2e%2e/web/x", "", wire.CodeInvalidRequest},
	{"bill", "GET /v1/kv/app/bill//x", "", wire.CodeInvalidRequest},
	{"bill", "GET /v1/kv/app/bill/./x", "", wire.CodeInvalidRequest},
	{"bill", "GET /v1/kv/app/bill/", "", wire.CodeInvalidRequest},
	{"bill", "PUT /v1/kv/app/bill/%00", "1", wire.CodeInvalidRequest},
	{"bill", "PUT /v1/kv/app/bill/%C0%AF", "1", wire.CodeInvalidRequest},
	{"bill", "GET /v1/kv/app/bill%252Fx", "", wire.CodeForbidden},
	{"bill", "GET /v1/kv?prefix=app/bill", "", wire.CodeForbidden},
	{"bill", "GET /v1/watch?prefix=app/", "", wire.CodeForbidden},

	// Does the key of somebody else exist?
	{"bill", "GET /v1/kv/app/web/x", "", wire.CodeForbidden},
	{"bill", "GET /v1/kv/app/web/x?meta", "", wire.CodeForbidden},
	{"bill", "GET /v1/kv/app/web/x?revision=2", "", wire.CodeForbidden},
	{"bill", "GET /v1/kv/app/web/x?wait=1s\nIf-None-Match: \"2\"", "", wire.CodeForbidden},
	{"bill", "HEAD /v1/kv/app/web/x", "", wire.CodeForbidden},

	// Other operations on keys of others.
	{"bill", "PUT /v1/kv/_schema/app", "{}", wire.CodeForbidden},
	{"bill", "PUT /v1/kv/_schema/app/web", "{}", wire.CodeForbidden},
	{"bill", "PUT /v1/points/app/web/x/db\nFence-Token: 1", "", wire.CodeForbidden},
	{"web", "PUT /v1/kv/app/web/x", "1", wire.CodeForbidden},
	{"web", "POST /v1/acquire/app/web/x", `{"holder":"W","ttlMs":1000}`, wire.CodeForbidden},
	{"bill", "POST /v1/txn", `{"resource":"app/bill/","ops":[{"op":"put","key":"app/bill/y","value":"1"},{"op":"put","key":"app/web/x","value":"1"}]}`, wire.CodeForbidden},
	{"bill", "POST /v1/txn", `{"resource":"app/bill/","ops":[{"op":"put","key":"app/bill/y","value":"1"},{"op":"check","key":"app/web/x","ifExists":true}]}`, wire.CodeForbidden},

	// The work of administrators.
	{"bill", "GET /v1/backup", "", wire.CodeForbidden},
	{"bill", "POST /v1/restore", unsent, wire.CodeForbidden},
	{"bill", "GET /v1/cluster", "", wire.CodeForbidden},
	{"bill", "POST /v1/cluster/members", "{}", wire.CodeForbidden},
	{"bill", "DELETE /v1/cluster/members/n1", "", wire.CodeForbidden},
	{"bill", "POST /v1/cluster/transfer", "{}", wire.CodeForbidden},
	{"bill", "GET /metrics", "", wire.CodeForbidden},
	{"bak", "POST /v1/access", `{"accessControl":true}`, wire.CodeForbidden},
	{"ops", "POST /v1/restore\nIdempotency-Key: bomb", "BOMB", wire.CodeLimitExceeded},
}

// lockAttacks are about the lock app/bill/job of ops. Only the store can refuse them.
var lockAttacks = []attack{
	{"bill", "PUT /v1/kv/app/bill/job\nFence-Token: TOKEN", "1", wire.CodeTokenNotYours},
	{"bill", "POST /v1/txn\nIdempotency-Key: stolen", `{"resource":"app/bill/","tokens":[TOKEN],"ops":[{"op":"put","key":"app/bill/y","value":"1"},{"op":"put","key":"app/bill/job","value":"1"}]}`, wire.CodeTokenNotYours},
	{"bill", "POST /v1/renew/app/bill/job", `{"leaseId":"LEASE"}`, wire.CodeTokenNotYours},
	{"bill", "POST /v1/release/app/bill/job", `{"leaseId":"LEASE"}`, wire.CodeTokenNotYours},
	{"bill", "POST /v1/seal/app/bill/job?id=job", "", wire.CodeForbidden},
	{"bill", "POST /v1/seal/app/bill/job?id=next", "", wire.CodeForbidden}, // it waits
}

// If this fails, a caller can do on one of the nodes what they have no right to, or finds out what
// others do, or nobody hears of the attempt.
func TestAttacksOnAllNodes(t *testing.T) {
	packed := bomb(t)
	s := newSite(t)
	const brief = 4 * time.Second
	s.certify("brief", "bill", brief)
	expired := time.After(brief)
	for _, node := range s.nodes { // the connections stay open
		if answer, text := s.send("brief", node, "GET "+wire.RouteWhoami, ""); answer.StatusCode != http.StatusOK {
			t.Fatal(text)
		}
	}
	s.noteUses("ops", "bill", "web", "bak")
	s.change(&fsm.SetMember{Member: fsm.Member{Name: "n9", ServerID: "n9-1", HTTPAddress: "https://evil.example"}})
	fill := strings.NewReplacer("SECRET", s.secrets["bill"].Text, "BOMB", packed)
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	most := memory.Sys + 64<<20
	var first []string
	for i, node := range s.nodes {
		// The key of somebody else exists at one time, and not at another. Nobody else may notice.
		s.send("ops", node, []string{"GET", "PUT", "DELETE"}[i]+" /v1/kv/app/web/x", "")
		s.checkAllowed(node)
		s.checkPeerPort(node)
		before := s.state()
		said := s.attack(node, attacks, fill)
		if after := s.state(); after.Sum() != before.Sum() {
			t.Errorf("an attack on n%d is in the log, at index %d", i+1, after.Index())
		}
		if first == nil {
			first = said
		}
		if diff := cmp.Diff(first, said); diff != "" {
			t.Errorf("n%d answers otherwise than n1:\n%s", i+1, diff)
		}
	}
	if runtime.ReadMemStats(&memory); memory.Sys > most {
		t.Errorf("the nodes use %d MiB more than they may", (memory.Sys-most)>>20)
	}

	_, text := s.send("ops", s.nodes[1], "POST /v1/acquire/app/bill/job\nIdempotency-Key: job", `{"holder":"O","ttlMs":600000}`)
	var lock wire.Granted
	s.must(json.Unmarshal([]byte(text), &lock))
	fill = strings.NewReplacer("TOKEN", fmt.Sprint(lock.Token), "LEASE", lock.LeaseID)
	waited := make(chan int, 1)
	go func() {
		defer close(waited)
		answer, _ := s.send("ops", s.nodes[2], "POST /v1/acquire/app/bill/job\nIdempotency-Key: next", `{"holder":"N","ttlMs":600000,"waitMs":600000}`)
		waited <- answer.StatusCode
	}()
	s.await(func(context.Context) bool { return s.state().Counts().Waiters == 1 })
	before := s.state()
	for _, node := range s.nodes {
		s.attack(node, lockAttacks, fill)
	}
	if after := s.state(); after.Revision() != before.Revision() || after.Fence("app/bill/job") != before.Fence("app/bill/job") {
		t.Errorf("the lock was %+v and is %+v", before.Fence("app/bill/job"), after.Fence("app/bill/job"))
	}
	if r := s.state().Record("app/bill/", "stolen"); r != nil {
		t.Errorf("a transaction with the token of somebody else is on record: %+v", r)
	}
	s.send("ops", s.nodes[0], "POST /v1/release/app/bill/job", fill.Replace(`{"leaseId":"LEASE"}`))
	if status := <-waited; status != http.StatusCreated {
		t.Errorf("the acquire that bill tried to seal ends with %d", status)
	}
	for _, node := range s.nodes {
		s.checkConnectionLimit(node)
	}

	<-expired
	for _, node := range s.nodes {
		s.attack(node, []attack{{"brief", "GET " + wire.RouteWhoami, "", wire.CodeUnauthenticated}}, fill)
	}
	for name, secret := range s.secrets {
		if strings.Contains(s.log.String()+s.audit.String(), secret.Text[15:58]) {
			t.Errorf("a log or an answer has the secret of %s", name)
		}
	}
}

// noteUses makes the first use of the callers' secrets, and waits until all nodes have it on record.
// Otherwise a node would write it into the log some seconds after any of their later requests.
func (s *site) noteUses(callers ...string) {
	s.t.Helper()
	awaitAll := func(met func(*fsm.State) bool) {
		for _, node := range s.nodes {
			s.await(func(ctx context.Context) bool {
				state, err := node.Node.Read(ctx)
				return err == nil && met(state)
			})
		}
	}
	awaitAll(func(state *fsm.State) bool { return state.Level() >= fsm.Level2 }) // no use is noted before
	for _, who := range callers {
		s.send(who, s.nodes[0], "GET "+wire.RouteWhoami, "")
	}
	for _, who := range callers {
		awaitAll(func(state *fsm.State) bool { return state.Use(s.secrets[who].ID) != nil })
	}
}

// state returns the newest state.
func (s *site) state() (state *fsm.State) {
	s.t.Helper()
	s.await(func(ctx context.Context) bool {
		var err error
		state, err = s.nodes[0].Node.Read(ctx)
		return err == nil
	})
	return state
}

// attack makes all attacks on a node at once, and returns its answers. The audit log must have a line
// for each caller who had no right.
func (s *site) attack(node *server.Server, attacks []attack, fill *strings.Replacer) []string {
	s.t.Helper()
	said, before, lines := make([]string, len(attacks)), len(s.audit.String()), 0
	var all sync.WaitGroup
	for i, a := range attacks {
		if info, _ := wire.Lookup(a.code); info.Status == http.StatusUnauthorized || info.Status == http.StatusForbidden {
			lines++
		}
		all.Go(func() { said[i] = s.refused(node, a, fill) })
	}
	all.Wait()
	if audit := s.audit.String()[before:]; strings.Count(audit, "\n") != lines {
		s.t.Errorf("the audit log should have %d lines:\n%s", lines, audit)
	}
	return said
}

// refused checks that a node refuses a as it should. It returns the answer without what may differ
// between nodes.
func (s *site) refused(node *server.Server, a attack, fill *strings.Replacer) string {
	s.t.Helper()
	answer, text := s.send(a.who, node, fill.Replace(a.request), fill.Replace(a.body))
	info, _ := wire.Lookup(a.code)
	p := wire.Problem{Code: a.code, Outcome: wire.NotApplied}
	if answer.Request.Method != http.MethodHead {
		p = wire.Problem{}
		_ = json.Unmarshal([]byte(text), &p) // what is no problem has no code
	}
	if answer.StatusCode != info.Status || p.Code != a.code || p.Outcome != wire.NotApplied {
		s.t.Errorf("%s: %s at %s: %d %s, want %s", a.who, a.request, node.URL, answer.StatusCode, text, a.code)
	}
	if strings.Contains(a.body, `"ops"`) && (p.FailedOp == nil || *p.FailedOp != 1) {
		s.t.Errorf("%s does not say which operation is forbidden: %s", a.request, text)
	}
	if a.code == wire.CodeLimitExceeded && p.Limit != "size" {
		s.t.Errorf("%s does not name the limit: %s", a.request, text)
	}
	s.checkHeaders(answer)
	fmt.Fprintln(&s.log, answer.Header, text)
	for _, name := range []string{"Date", wire.HeaderNode, wire.HeaderLeader, wire.HeaderIdempotencyKey} {
		answer.Header.Del(name)
	}
	return fmt.Sprint(a.request, answer.Header, strings.Replace(text, `"node":"`+p.Node, "", 1))
}

// checkHeaders checks that no answer can be used by a web page of another site.
func (s *site) checkHeaders(answer *http.Response) {
	s.t.Helper()
	needsPreflight := answer.Request.Method == http.MethodPut || answer.Request.Method == http.MethodDelete
	if got := answer.Header.Get("Cross-Origin-Resource-Policy"); got != "same-origin" && !needsPreflight {
		s.t.Errorf("%s: Cross-Origin-Resource-Policy %q", answer.Request.URL, got)
	}
	for name := range answer.Header {
		if strings.HasPrefix(name, "Access-Control-") {
			s.t.Errorf("%s: the answer has the header %s", answer.Request.URL, name)
		}
	}
}

// checkAllowed checks what bill may do, although it looks like one of the attacks.
func (s *site) checkAllowed(node *server.Server) {
	s.t.Helper()
	s.send("bill", node, "PUT /v1/kv/app/bill/x", "1")
	for request, want := range map[string]string{
		"GET /v1/kv/app%2Fbill%2Fx": "1",
		"GET /healthz":              "ok\n",
		"GET /readyz":               "ready\n",
		"GET /problems/forbidden\nSec-Fetch-Site: cross-site\nSec-Fetch-Mode: navigate\nSec-Fetch-Dest: document": "",
		"GET /v1/status": "",
	} {
		answer, text := s.send("bill", node, request, "")
		if answer.StatusCode != http.StatusOK || want != "" && text != want {
			s.t.Errorf("%s at %s: %d %s", request, node.URL, answer.StatusCode, text)
		}
		s.checkHeaders(answer)
		if strings.HasSuffix(request, "status") {
			short := json.NewDecoder(strings.NewReader(text))
			short.DisallowUnknownFields()
			s.must(short.Decode(new(wire.ShortStatus)))
		}
	}
}

// checkPeerPort checks that a certificate for clients opens no connection between nodes.
func (s *site) checkPeerPort(node *server.Server) {
	s.t.Helper()
	cfg := s.clients["two"].Transport.(*http.Transport).TLSClientConfig.Clone()
	cfg.InsecureSkipVerify, cfg.NextProtos = true, []string{"fencekv-calls-1"}
	conn, err := tls.Dial("tcp", node.Node.Hello().RaftAddress, cfg)
	if err == nil {
		defer conn.Close()
		_, err = conn.Read(make([]byte, 1))
	}
	if err == nil || !strings.Contains(err.Error(), "bad certificate") {
		s.t.Errorf("the port between nodes answers a client with %v", err)
	}
}

// maxFromAddress is how many connections one address may have to a node of a site.
const maxFromAddress = 40

// checkConnectionLimit checks that a node only serves probes to an address that has too many idle connections.
func (s *site) checkConnectionLimit(node *server.Server) {
	s.t.Helper()
	for i := range maxFromAddress + 2 {
		route, want := wire.RouteHealth, http.StatusOK // a probe gets through even above the limit
		if i == maxFromAddress {
			route, want = wire.RouteWhoami, http.StatusServiceUnavailable
		}
		client := s.newClient()
		client.Transport.(*http.Transport).DialContext = s.hosts.From("127.0.0.2")
		defer client.CloseIdleConnections()
		answer, err := client.Get(node.URL + route)
		if err == nil {
			_, err = io.Copy(io.Discard, answer.Body) // or the client would close the connection
			answer.Body.Close()
		}
		if err != nil || answer.StatusCode != want {
			s.t.Errorf("connection %d of %d to %s: %v, %v", i+1, maxFromAddress, node.URL, answer, err)
		}
	}
}

// bomb returns a backup of a few kilobytes that unpacks to more than the nodes may use.
func bomb(t *testing.T) string {
	t.Helper()
	b, value := fsm.NewBuilder(fsm.New().Header()), make([]byte, fsm.MaxValueBytes)
	for i := range 100 {
		b.AddEntry(fsm.NewEntry(fmt.Sprintf("k%03d", i), 0, fsm.Value{Attributes: &fsm.Attributes{}, Data: value, Version: 1}))
	}
	large, err := b.State()
	if err != nil {
		t.Fatal(err)
	}
	var packed bytes.Buffer
	if _, err := snapshot.Write(&packed, large); err != nil {
		t.Fatal(err)
	}
	return packed.String()
}

// If this fails, somebody whose credential was revoked still gets changes from a node that does not lead,
// or can come back with an old backup.
func TestRevokedOnAllNodes(t *testing.T) {
	s := newSite(t)
	_, backup := s.send("ops", s.nodes[0], "GET /v1/backup", "")
	written, _ := s.send("ops", s.nodes[0], "PUT /v1/kv/app/bill/x", "1")
	var watches []*bufio.Scanner
	for _, node := range s.nodes {
		watch := bufio.NewScanner(s.open("bill", node, "GET /v1/watch?prefix=app/bill/&after=0", "").Body)
		if !watch.Scan() { // the watch has begun
			t.Fatal(watch.Err())
		}
		watches = append(watches, watch)
	}
	// Callers who wait for a lock go through a follower to the leader.
	waits := make(chan string)
	for i, node := range s.nodes {
		lock := func(who, resource string) (*http.Response, string) {
			return s.send(who, node, fmt.Sprintf("POST /v1/acquire/%s%d", resource, i), `{"holder":"B","ttlMs":60000,"waitMs":60000}`)
		}
		if answer, text := lock("bill", "app/web/"); answer.StatusCode != http.StatusForbidden {
			t.Errorf("n%d: %s", i+1, text)
		}
		if answer, text := lock("bill", "app/bill/"); answer.StatusCode != http.StatusCreated {
			t.Fatalf("n%d: %s", i+1, text)
		}
		go func() {
			_, text := lock("bill", "app/bill/")
			waits <- text
		}()
		go func() {
			_, text := s.send("bill", node, "GET /v1/kv/app/bill/x?wait=1m\nIf-None-Match: "+written.Header.Get("ETag"), "")
			waits <- text
		}()
		s.await(func(context.Context) bool { // the watch and the long poll
			_, metrics := s.send("ops", node, "GET /metrics", "")
			return strings.Contains(metrics, "\nfencekv_watchers 2\n")
		})
	}
	s.await(func(context.Context) bool { return s.state().Counts().Waiters == 3 })
	begun := time.Now()
	s.change(&fsm.ChangeAccess{RemoveCredentials: []string{s.secrets["bill"].ID}})
	revoked := s.state().Revision()
	s.send("ops", s.nodes[0], "PUT /v1/kv/app/bill/x", "2")
	for i, watch := range watches {
		var last wire.WatchEvent
		for watch.Scan() {
			last = wire.WatchEvent{}
			s.must(json.Unmarshal(watch.Bytes(), &last))
			if len(last.Changes) > 0 && last.Revision > revoked {
				t.Errorf("n%d: somebody who was revoked at %d gets %+v", i+1, revoked, last)
			}
		}
		if last.Type != wire.WatchEnd || last.Code != wire.CodeUnauthenticated {
			t.Errorf("n%d: the last event is %+v", i+1, last)
		}
	}
	for range 2 * len(s.nodes) {
		if text := <-waits; !strings.Contains(text, `"code":"unauthenticated"`) {
			t.Errorf("a wait ended with %s", text)
		}
	}
	// It should take less than a second. With the race detector, on a busy machine, it can take longer.
	if took := time.Since(begun); took > 5*time.Second {
		t.Errorf("it took %s", took)
	}
	for i, node := range s.nodes {
		if answer, text := s.send("ops", node, "POST /v1/restore", backup); answer.StatusCode != http.StatusOK {
			t.Errorf("n%d: restore: %s", i+1, text)
		}
		if answer, text := s.send("bill", node, "GET /v1/kv/app/bill/x", ""); answer.StatusCode != http.StatusUnauthorized {
			t.Errorf("n%d: %s", i+1, text)
		}
	}
}
