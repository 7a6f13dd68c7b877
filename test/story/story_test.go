//go:build unix

// Package story has five experiments with a late worker, on three real nodes of the built binary. It is
// the part of make test that has real processes. To see each step and each refusal, run
//
//	go test -v -count=1 ./test/story
package story

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/rawclient"
)

// If TestLateWrite fails, a worker that has lost its lock can overwrite its successor's result, a resend
// takes effect twice, or the death of a leader or a restore loses data.
//
// In each experiment, the lock has the name of the key that it protects.
func TestLateWrite(t *testing.T) {
	c := harness.Start(t, 3, harness.Steady)
	t.Run("paused", func(t *testing.T) { paused(t, c.Nodes) })
	t.Run("not_written_yet", func(t *testing.T) { notWrittenYet(t, c.Nodes) })
	t.Run("crash_and_restore", func(t *testing.T) { crashAndRestore(t, c) })
	t.Run("sent_again", func(t *testing.T) { sentAgain(t, c.Nodes) })
	t.Run("file", func(t *testing.T) { file(t, c.Nodes) })
}

// Experiment 1: the process of A is stopped just before its write, and its lease expires. B stores its
// result. A continues, and its write is refused.
func paused(t *testing.T, nodes []*harness.Node) {
	const key = "paused/report"

	t.Log("A takes the lock, and gets SIGSTOP before it writes")
	a := startProcessA(t, nodes[0], key)
	a.stop()
	a.finishWork() // now only the signal keeps A from writing

	t.Log("the lease of A expires, and B takes the lock and writes")
	b := acquire(t, nodes[1], key, wire.Acquire{Holder: "B", TTLMs: hour, WaitMs: minute})
	checkApplied(t, b.put(nodes[1], "report of B"))

	t.Log("A gets SIGCONT, and writes")
	checkStale(t, a.resume(), evidence{Token: a.token, MaxToken: b.token, Holder: "B", Cause: "issue"})
	checkValue(t, nodes, key, "report of B")
}

// Experiment 2: B has taken over the lock, but hasn't written yet, and A writes. The mode of the fence
// decides.
func notWrittenYet(t *testing.T, nodes []*harness.Node) {
	t.Log("in mode issue, the default, the grant to B shuts A out")
	key := "not-written-yet/issue"
	a := acquire(t, nodes[0], key, wire.Acquire{Holder: "A", TTLMs: second})
	checkApplied(t, a.put(nodes[0], "draft of A"))
	b := acquire(t, nodes[1], key, wire.Acquire{Holder: "B", TTLMs: hour, WaitMs: minute})
	checkStale(t, a.put(nodes[0], "report of A"), evidence{Token: a.token, MaxToken: b.token, Holder: "B", Cause: "issue"})
	checkValue(t, nodes, key, "draft of A")

	t.Log("in mode write, A can still write")
	key = "not-written-yet/write"
	a = acquire(t, nodes[0], key, wire.Acquire{Holder: "A", TTLMs: second})
	checkApplied(t, a.put(nodes[0], "draft of A"))
	b = acquire(t, nodes[1], key, wire.Acquire{Holder: "B", TTLMs: hour, WaitMs: minute, Fence: "write"})
	checkApplied(t, a.put(nodes[0], "report of A"))
	checkValue(t, nodes, key, "report of A")

	t.Log("only the first write of B shuts A out")
	checkApplied(t, b.put(nodes[1], "report of B"))
	checkStale(t, a.put(nodes[0], "appendix of A"), evidence{Token: a.token, MaxToken: b.token, Holder: "B", Cause: "write"})
	checkValue(t, nodes, key, "report of B")
}

// Experiment 3: after a killed leader and a restore, no token comes back, and no old one is accepted. The
// leases outlast the test, so only a revoke or the restore ends them.
func crashAndRestore(t *testing.T, c *harness.Cluster) {
	const key = "crash-and-restore/report"
	leader := c.Leader()
	survivors := c.Others(leader)

	t.Log("an operator revokes the lock of A, and B takes over")
	a := acquire(t, leader, key, wire.Acquire{Holder: "A", TTLMs: hour})
	checkApplied(t, a.put(leader, "report of A"))
	fencekv(t, leader, "locks", "revoke", key, "--yes")
	b := acquire(t, leader, key, wire.Acquire{Holder: "B", TTLMs: hour})
	checkApplied(t, b.put(leader, "report of B"))
	shutOutByB := evidence{Token: a.token, MaxToken: b.token, Holder: "B", Cause: "issue"}
	for _, n := range c.Nodes {
		checkStale(t, a.put(n, "late report of A"), shutOutByB)
	}
	checkValue(t, c.Nodes, key, "report of B")

	t.Log("the leader gets SIGKILL, and the others still refuse A and keep the lock for B")
	leader.Kill()
	restart := sync.OnceFunc(func() { leader.Start(); c.AwaitReady() })
	defer restart() // the next experiments need all nodes, even if this one fails
	c.Leader()
	for _, n := range survivors {
		checkStale(t, a.put(n, "late report of A"), shutOutByB)
	}
	checkValue(t, survivors, key, "report of B")
	checkRefused(t, survivors[0].Acquire(t, key, nil, wire.Acquire{Holder: "C", TTLMs: hour}), wire.CodeLockHeld)
	checkApplied(t, b.put(survivors[0], "second report of B"))
	restart()

	t.Log("after a backup, C takes over and writes, so the backup doesn't know its token")
	backup := filepath.Join(t.TempDir(), "backup.fksnap")
	fencekv(t, survivors[0], "backup", backup)
	fencekv(t, survivors[0], "locks", "revoke", key, "--yes")
	undone := acquire(t, survivors[1], key, wire.Acquire{Holder: "C", TTLMs: hour})
	checkApplied(t, undone.put(survivors[1], "report of C"))

	t.Log("the restore undoes the work of C, and shuts out A, B and C")
	fencekv(t, survivors[0], "restore", "--yes", backup)
	earlier := []worker{a, b, undone}
	for _, n := range c.Nodes {
		for _, w := range earlier {
			answer := w.put(n, "late report")
			floor := max(answer.Problem().MaxToken, undone.token+1) // the restore may choose any higher number
			checkStale(t, answer, evidence{Token: w.token, MaxToken: floor, Cause: "restore"})
		}
	}
	checkValue(t, c.Nodes, key, "second report of B")

	t.Log("D gets a token that nobody had before")
	d := acquire(t, leader, key, wire.Acquire{Holder: "D", TTLMs: hour})
	if a.token >= b.token || b.token >= undone.token || undone.token >= d.token {
		t.Errorf("the tokens of A, B, C and D don't rise: %d, %d, %d, %d", a.token, b.token, undone.token, d.token)
	}
	checkApplied(t, d.put(leader, "report of D"))
	for _, n := range c.Nodes {
		for _, w := range earlier {
			checkStale(t, w.put(n, "late report"), evidence{Token: w.token, MaxToken: d.token, Holder: "D", Cause: "issue"})
		}
	}
	checkValue(t, c.Nodes, key, "report of D")
}

// Experiment 4: A sends a request ID again, as it would after a lost response. No copy takes effect a
// second time.
func sentAgain(t *testing.T, nodes []*harness.Node) {
	const key = "sent-again/report"
	a := acquire(t, nodes[0], key, wire.Acquire{Holder: "A", TTLMs: second})
	sameID := harness.Header{"Fence-Token": wire.FormatNumber(a.token), "Idempotency-Key": "first-write-of-A"}
	first := checkApplied(t, nodes[0].Put(t, key, "draft of A", sameID))
	checkApplied(t, a.put(nodes[0], "report of A"))

	t.Log("with the same body, another node repeats the first response, and the draft doesn't come back")
	again := checkApplied(t, nodes[1].Put(t, key, "draft of A", sameID))
	if !again.Replayed || again.Revision != first.Revision {
		t.Errorf("got %+v, want a replay of revision %d", again, first.Revision)
	}
	checkValue(t, nodes, key, "report of A")

	t.Log("with another body, it is refused")
	checkRefused(t, nodes[2].Put(t, key, "another draft of A", sameID), "request_mismatch")
	checkValue(t, nodes, key, "report of A")

	t.Log("after B has taken over, it is refused, and the field applied says that the first copy took effect")
	b := acquire(t, nodes[1], key, wire.Acquire{Holder: "B", TTLMs: hour, WaitMs: minute})
	checkApplied(t, b.put(nodes[1], "report of B"))
	checkStale(t, nodes[0].Put(t, key, "draft of A", sameID),
		evidence{Token: a.token, MaxToken: b.token, Holder: "B", Cause: "issue", AppliedAt: first.Revision})
	checkValue(t, nodes, key, "report of B")
}

// Experiment 5: no token protects a file, so the late worker overwrites it. But if each worker saves to a
// unique path, and a fenced key points to the current one, readers get the file of B. The command
// fencekv publish works that way.
func file(t *testing.T, nodes []*harness.Node) {
	const pointer = "file/current"
	dir := t.TempDir()
	a := acquire(t, nodes[0], pointer, wire.Acquire{Holder: "A", TTLMs: second})
	b := acquire(t, nodes[1], pointer, wire.Acquire{Holder: "B", TTLMs: hour, WaitMs: minute})

	t.Log("B has taken over, but A overwrites its file at a fixed path")
	fixedPath := filepath.Join(dir, "report")
	saveFile(t, fixedPath, "report of B")
	saveFile(t, fixedPath, "report of A")
	checkFile(t, fixedPath, "report of A")

	t.Log("with the token in the path, A still saves its file, but can't move the pointer")
	pathOfB := filepath.Join(dir, fmt.Sprint("report-", b.token))
	saveFile(t, pathOfB, "report of B")
	checkApplied(t, b.put(nodes[1], pathOfB))
	pathOfA := filepath.Join(dir, fmt.Sprint("report-", a.token))
	saveFile(t, pathOfA, "report of A")
	checkStale(t, a.put(nodes[0], pathOfA), evidence{Token: a.token, MaxToken: b.token, Holder: "B", Cause: "issue"})
	for _, n := range nodes {
		checkFile(t, string(n.Get(t, pointer).Body), "report of B")
	}
}

// The lengths of leases and waits, in milliseconds. No experiment depends on how soon a lease expires,
// because its token stays valid until somebody takes over.
const (
	second = 1000
	minute = 60 * second
	hour   = 60 * minute
)

// worker has got the lock of key at some time. It never renews or releases it.
type worker struct {
	t     *testing.T
	key   string
	token uint64
}

// acquire sends POST /v1/acquire/KEY. With WaitMs, it returns when the last holder's lease has expired.
func acquire(t *testing.T, n *harness.Node, key string, want wire.Acquire) worker {
	t.Helper()
	return worker{t, key, harness.Decode[wire.Granted](t, n.Acquire(t, key, nil, want)).Token}
}

// put sends PUT /v1/kv/KEY with the worker's token.
func (w worker) put(n *harness.Node, value string) harness.Answer {
	w.t.Helper()
	return n.Put(w.t, w.key, value, harness.Header{"Fence-Token": wire.FormatNumber(w.token)})
}

// evidence is what a refusal says about a late write.
type evidence struct {
	Token     uint64 // of the late write
	MaxToken  uint64 // lower tokens are refused
	Holder    string // who took over
	Cause     string // what raised MaxToken
	AppliedAt uint64 // the revision at which an earlier copy of the request took effect, or 0
}

func checkStale(t *testing.T, answer harness.Answer, want evidence) {
	t.Helper()
	problem := checkRefused(t, answer, "stale_owner")
	got := evidence{Token: problem.Token, MaxToken: problem.MaxToken}
	if by := problem.EnforcedBy; by != nil {
		got.Holder, got.Cause = by.Holder, by.Cause
	}
	if problem.Applied != nil {
		got.AppliedAt = problem.Applied.Revision
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the evidence of the refusal (-want +got):\n%s", diff)
	}
}

func checkRefused(t *testing.T, answer harness.Answer, want wire.Code) wire.Problem {
	t.Helper()
	problem := answer.Problem()
	if problem.Code != want || answer.Outcome() != "refused" {
		t.Errorf("got %s, want the refusal %s", answer, want)
	} else {
		t.Logf("  %d %s: %s", answer.Status, problem.Code, problem.Detail)
	}
	return problem
}

func checkApplied(t *testing.T, answer harness.Answer) wire.Written {
	t.Helper()
	return harness.Decode[wire.Written](t, answer) // fails the test unless the status is 2xx
}

// checkValue reads key through each node.
func checkValue(t *testing.T, nodes []*harness.Node, key, want string) {
	t.Helper()
	for _, n := range nodes {
		if answer := n.Get(t, key); string(answer.Body) != want {
			t.Errorf("%s returns %s, want %q", n.Name, answer, want)
		}
	}
}

func saveFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func checkFile(t *testing.T, path, want string) {
	t.Helper()
	got, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want {
		t.Errorf("%s has %q, want %q", path, got, want)
	}
}

// fencekv runs a command that must succeed.
func fencekv(t *testing.T, n *harness.Node, args ...string) {
	t.Helper()
	output, err := harness.Command(append(args, "--addr", n.Endpoint(), "--timeout", harness.Patience.String())...)
	if err != nil {
		t.Fatalf("fencekv %q: %v\n%s", args, err, output)
	}
}

// TestMain runs the tests, or the process A of experiment 1, which is a second copy of this program.
func TestMain(m *testing.M) {
	if len(os.Args) == 4 && os.Args[1] == "process-A" {
		runProcessA(os.Args[2], os.Args[3])
		return
	}
	os.Exit(harness.Run(m))
}

// runProcessA is a correct worker. It takes the lock and prints its token. It renews its lease while it
// works, which is until its standard input ends. Then it writes, and prints the response.
func runProcessA(url, key string) {
	node := rawclient.New(url, harness.Patience)
	var grant wire.Granted
	answer := send(node, "POST", "/v1/acquire/"+key, harness.Header{"Idempotency-Key": "lock-of-A"}, wire.Acquire{Holder: "A", TTLMs: second})
	if err := json.Unmarshal(answer.Body, &grant); err != nil || answer.Status/100 != 2 {
		log.Fatalf("A can't take the lock: %s", answer)
	}
	go func() {
		for range time.Tick(300 * time.Millisecond) {
			send(node, "POST", "/v1/renew/"+key, nil, wire.Renew{LeaseID: grant.LeaseID})
		}
	}()
	fmt.Println(grant.Token)

	if _, err := io.ReadAll(os.Stdin); err != nil {
		log.Fatal(err)
	}

	header := harness.Header{"Fence-Token": wire.FormatNumber(grant.Token), "Idempotency-Key": "write-of-A"}
	answer = send(node, "PUT", "/v1/kv/"+key, header, "report of A")
	response := map[string]any{"Status": answer.Status, "Header": answer.Header, "Body": answer.Body}
	if err := json.NewEncoder(os.Stdout).Encode(response); err != nil {
		log.Fatal(err)
	}
}

// send repeats a request until the cluster decides it. On a busy machine, the leader can change at any time.
func send(node rawclient.Client, method, path string, header harness.Header, body any) harness.Answer {
	for retry := time.Tick(50 * time.Millisecond); ; <-retry {
		answer, err := node.Do(context.Background(), method, path, header, body)
		if err != nil {
			log.Fatal(err)
		}
		if answer.Status != http.StatusServiceUnavailable && answer.Status != http.StatusGatewayTimeout {
			return answer
		}
	}
}

// process is the test's side of runProcessA.
type process struct {
	t      *testing.T
	cmd    *exec.Cmd
	input  io.Closer
	output *json.Decoder
	token  uint64
}

// startProcessA returns once A has the lock.
func startProcessA(t *testing.T, n *harness.Node, key string) *process {
	p := &process{t: t}
	self, err := os.Executable()
	p.must(err)
	ctx, cancel := context.WithTimeout(t.Context(), 3*harness.Patience)
	t.Cleanup(cancel)
	p.cmd = exec.CommandContext(ctx, self, "process-A", n.URL, key)
	p.cmd.Stderr, p.cmd.SysProcAttr = os.Stderr, local.ChildAttributes()
	p.input, err = p.cmd.StdinPipe()
	p.must(err)
	stdout, err := p.cmd.StdoutPipe()
	p.must(err)
	p.output = json.NewDecoder(stdout)
	p.must(p.cmd.Start())
	t.Cleanup(func() { _ = p.cmd.Wait() }) // the end of the context kills it, if it is still there
	p.must(p.output.Decode(&p.token))
	return p
}

// stop sends SIGSTOP, and waits until the kernel reports that the process has stopped.
func (p *process) stop() {
	p.must(p.cmd.Process.Signal(syscall.SIGSTOP))
	harness.Await(p.t, "A to stop", func() bool {
		pid, err := syscall.Wait4(p.cmd.Process.Pid, nil, syscall.WUNTRACED|syscall.WNOHANG, nil)
		p.must(err)
		return pid != 0
	})
}

func (p *process) finishWork() { p.must(p.input.Close()) }

// resume sends SIGCONT, and returns the response to the write of A.
func (p *process) resume() (answer harness.Answer) {
	p.must(p.cmd.Process.Signal(syscall.SIGCONT))
	p.must(p.output.Decode(&answer))
	return answer
}

func (p *process) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatalf("the process of A: %v", err)
	}
}
