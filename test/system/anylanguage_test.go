//go:build linux

package system

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/page"
	"github.com/fencekv/fencekv/test/kit/proxy"
)

// If TestAnyLanguagePage fails, a command on the page prints something else than the page shows.
func TestAnyLanguagePage(t *testing.T) {
	t.Parallel()
	needTools(t, "ruby", "curl", "jq")
	followPage(t, "develop/any-language", "")
}

// If TestAnyLanguageWorker fails, a worker that people copy from the manual hangs, overwrites newer
// work, or is wrong about what became of its write.
func TestAnyLanguageWorker(t *testing.T) {
	t.Parallel()
	needTools(t, "ruby")
	c := harness.StartProtected(t, 3, harness.Steady)

	// These stories mostly wait, and harm no node, so they run at the same time.
	var stories sync.WaitGroup
	for name, story := range map[string]func(*testing.T, *harness.Node){
		"pause at work":              workerPausesAtWork,
		"pause before the write":     workerPausesBeforeWrite,
		"lost response":              workerLosesResponse,
		"lost response and takeover": workerLosesResponseAndLock,
		"lost grant":                 workerMissesGrant,
		"no renewal":                 workerCannotRenew,
		"long wait":                  workerWaitsLong,
	} {
		stories.Go(func() { t.Run(name, func(t *testing.T) { story(t, c.Nodes[0]) }) })
	}
	stories.Wait()
	t.Run("frozen node", func(t *testing.T) { workerMeetsFrozenNode(t, c) })
	t.Run("killed leader", func(t *testing.T) { workerLosesLeader(t, c) })
}

const (
	shortLease   = "TTL_MS=1000"
	workerResult = `{"report":"by the worker"}`
	rivalResult  = "by the rival"
)

func workerPausesAtWork(t *testing.T, n *harness.Node) {
	w := startRubyWorker(t, n, n.URL, shortLease)
	w.awaitLock()
	w.pause()
	w.rivalWrites()
	w.resume()
	w.wantReport("lost the lock")
	w.wantVersions(1, rivalResult)
}

// In an outage the release takes many seconds, too. The work must not continue meanwhile.
func workerCannotRenew(t *testing.T, n *harness.Node) {
	probe := filepath.Join(t.TempDir(), "probe.rb")
	if err := os.WriteFile(probe, []byte(`def $stdin.read; super; ensure warn "the work has ended"; end`), 0o600); err != nil {
		t.Fatal(err)
	}
	var releases atomic.Bool
	checked, markChecked := context.WithCancel(t.Context())
	forward := proxy.HTTP(n.URL)
	relay := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, wire.RouteRenew) {
			panic(http.ErrAbortHandler)
		}
		if strings.HasPrefix(r.URL.Path, wire.RouteRelease) {
			releases.Store(true)
			<-checked.Done()
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(relay.Close)

	w := startRubyWorker(t, n, relay.URL, shortLease, "RUBYOPT=-r"+probe)
	w.await("its release", releases.Load)
	if got := w.output(); !strings.Contains(got, "the work has ended") {
		t.Errorf("the worker still works while it releases its lock:\n%s", got)
	}
	markChecked()
	w.wantReport("lost the lock")
}

func workerPausesBeforeWrite(t *testing.T, n *harness.Node) {
	relay := startWriteTrap(t, n, false)
	w := startRubyWorker(t, n, relay.url, shortLease)
	w.finishWork()
	w.loseLockDuringWrite(relay)
	w.wantReport("refused")
	w.wantVersions(1, rivalResult)
}

func workerLosesResponse(t *testing.T, n *harness.Node) {
	relay := startWriteTrap(t, n, true)
	relay.hangUp()
	w := startRubyWorker(t, n, relay.url)
	w.finishWork()
	w.wantReport("stored")
	w.wantVersions(1, workerResult)
	w.wantReleased()
	if !relay.caught.Load() {
		t.Error("no response was lost")
	}
}

// The resend gets stale_owner. A worker that takes every error for a write that was not stored fails here.
func workerLosesResponseAndLock(t *testing.T, n *harness.Node) {
	relay := startWriteTrap(t, n, true)
	w := startRubyWorker(t, n, relay.url, shortLease)
	w.finishWork()
	w.loseLockDuringWrite(relay)
	w.wantReport("stored: token") // the detail of stale_owner
	w.wantVersions(2, rivalResult)
}

// The lease has expired before the worker hears of it. A worker that doesn't ask again gives up on a free lock.
func workerMissesGrant(t *testing.T, n *harness.Node) {
	var isGranted atomic.Bool
	expired, markExpired := context.WithCancel(t.Context())
	forward := proxy.HTTP(n.URL)
	forward.ModifyResponse = func(r *http.Response) error {
		if r.StatusCode == http.StatusCreated && !isGranted.Swap(true) {
			<-expired.Done()
			panic(http.ErrAbortHandler)
		}
		return nil
	}
	relay := httptest.NewServer(forward)
	t.Cleanup(relay.Close)

	w := startRubyWorker(t, n, relay.URL, shortLease)
	w.finishWork()
	harness.Await(t, "the end of its first lease", func() bool { return isGranted.Load() && !w.lock().Held })
	markExpired()
	w.wantReport("stored")
	w.wantVersions(1, workerResult)
}

func workerWaitsLong(t *testing.T, n *harness.Node) {
	var accepted atomic.Bool
	forward := proxy.HTTP(n.URL)
	forward.ModifyResponse = func(r *http.Response) error {
		if r.StatusCode == http.StatusAccepted {
			accepted.Store(true)
		}
		return nil
	}
	relay := httptest.NewServer(forward)
	t.Cleanup(relay.Close)

	rival := rivalLocks(t, n)
	w := startRubyWorker(t, n, relay.URL)
	w.finishWork()
	w.await("a 202", accepted.Load)
	if waiting := w.lock().Waiting; waiting != 1 {
		t.Errorf("the queue has %d waiters, want 1", waiting)
	}
	n.Release(t, w.key, nil, rival.LeaseID)
	w.wantReport("stored")
	w.wantVersions(1, workerResult)
}

// The lock is granted while the waiter's node is frozen. A worker that waits with one long request
// doesn't hear of that before its lease has expired.
func workerMeetsFrozenNode(t *testing.T, c *harness.Cluster) {
	leader := c.Leader()
	frozen := c.Others(leader)[0]
	rival := rivalLocks(t, leader)
	w := startRubyWorker(t, leader, frozen.URL+","+leader.URL)
	w.finishWork()
	w.await("a place in the queue", func() bool { return w.lock().Waiting == 1 })
	frozen.Pause()
	defer frozen.Resume()
	leader.Release(t, w.key, nil, rival.LeaseID)
	w.wantReport("stored")
	w.wantVersions(1, workerResult)
	w.wantReleased()
}

func workerLosesLeader(t *testing.T, c *harness.Cluster) {
	c.AwaitReady()
	leader := c.Leader()
	others := c.Others(leader)
	var renewed atomic.Bool
	forward := proxy.HTTP(others[0].URL)
	forward.ModifyResponse = func(r *http.Response) error {
		if r.StatusCode == http.StatusOK && strings.HasPrefix(r.Request.URL.Path, wire.RouteRenew) {
			renewed.Store(true)
		}
		return nil
	}
	relay := httptest.NewServer(forward)
	t.Cleanup(relay.Close)

	w := startRubyWorker(t, others[0], leader.URL+","+relay.URL)
	w.awaitLock()
	leader.Kill()
	w.await("a renewal at another node", renewed.Load)
	w.finishWork()
	w.wantReport("stored")
	w.wantVersions(1, workerResult)
	w.wantReleased()
}

// rubyWorker is a process that runs the page's worker.
type rubyWorker struct {
	t      *testing.T
	node   *harness.Node // where the test and the rival send their requests
	key    string
	cmd    *exec.Cmd
	input  io.WriteCloser
	log    string // the file with its standard error
	exited context.Context
}

func storyKey(t *testing.T) string { return "stories/" + filepath.Base(t.Name()) }

func startRubyWorker(t *testing.T, n *harness.Node, addresses string, env ...string) *rubyWorker {
	t.Helper()
	w := &rubyWorker{t: t, node: n, key: storyKey(t), log: filepath.Join(t.TempDir(), "log")}
	log, err := os.Create(w.log)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	w.cmd = exec.CommandContext(t.Context(), "ruby", "-e", page.Code(readPage(t, "develop/any-language"), "ruby")[0], w.key)
	w.cmd.Env = append(env, "FENCEKV_ADDR="+addresses, "FENCEKV_AUTH_TOKEN="+n.Client.Secret)
	w.cmd.Stderr, w.cmd.SysProcAttr = log, local.ChildAttributes()
	if w.input, err = w.cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if err := w.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	exited, markExited := context.WithCancel(context.Background())
	w.exited = exited
	go func() {
		_ = w.cmd.Wait() // wantReport checks the exit code
		markExited()
	}()
	t.Cleanup(func() { <-exited.Done() })
	return w
}

func (w *rubyWorker) output() string {
	text, err := os.ReadFile(w.log)
	if err != nil {
		w.t.Fatal(err)
	}
	return string(text)
}

// await is harness.Await, but fails at once if the worker has exited.
func (w *rubyWorker) await(what string, met func() bool) {
	w.t.Helper()
	harness.Await(w.t, what, func() bool {
		hasExited := w.exited.Err() != nil
		if met() {
			return true
		}
		if hasExited {
			w.t.Fatalf("the worker has exited before %s:\n%s", what, w.output())
		}
		return false
	})
}

func (w *rubyWorker) awaitLock() {
	w.t.Helper()
	w.await("the lock", func() bool { return strings.HasPrefix(w.output(), "locked\n") })
}

func (w *rubyWorker) finishWork() {
	w.t.Helper()
	if _, err := io.WriteString(w.input, "by the worker\n"); err != nil {
		w.t.Fatalf("%v after:\n%s", err, w.output())
	}
	w.input.Close()
}

func (w *rubyWorker) pause() {
	w.t.Helper()
	if err := w.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		w.t.Fatalf("%v after:\n%s", err, w.output())
	}
	harness.AwaitStopped(w.t, w.cmd.Process.Pid)
}

func (w *rubyWorker) resume() {
	w.t.Helper()
	if err := w.cmd.Process.Signal(syscall.SIGCONT); err != nil {
		w.t.Fatal(err)
	}
}

// loseLockDuringWrite stops the worker while it waits for the response to its write, until a rival
// has taken over.
func (w *rubyWorker) loseLockDuringWrite(relay *writeTrap) {
	w.t.Helper()
	w.await("its write", relay.caught.Load)
	w.pause()
	w.rivalWrites()
	relay.hangUp()
	w.resume()
}

// rivalLocks takes the story's lock, once the worker's lease has expired if it has one.
func rivalLocks(t *testing.T, n *harness.Node) wire.Granted {
	t.Helper()
	a := n.Acquire(t, storyKey(t), nil, wire.Acquire{Holder: "rival", TTLMs: 600_000, WaitMs: 60_000})
	if a.Status != http.StatusCreated {
		t.Fatalf("the rival has no lock: %s", a.Body)
	}
	return harness.Decode[wire.Granted](t, a)
}

func (w *rubyWorker) rivalWrites() {
	w.t.Helper()
	token := fmt.Sprint(rivalLocks(w.t, w.node).Token)
	if a := w.node.Put(w.t, w.key, rivalResult, harness.Header{wire.HeaderToken: token}); a.Status >= 300 {
		w.t.Fatalf("the rival can't write: %s", a.Body)
	}
}

func (w *rubyWorker) lock() wire.LockDetail {
	w.t.Helper()
	return harness.Decode[wire.LockDetail](w.t, w.node.Send(w.t, "GET", "/v1/locks/"+w.key, nil, nil))
}

// wantReport waits until the worker exits, and checks the beginning of its last line, and its exit code.
func (w *rubyWorker) wantReport(want string) {
	w.t.Helper()
	harness.Await(w.t, "the worker to exit", func() bool { return w.exited.Err() != nil })
	if got := w.output(); !strings.HasPrefix(got, "locked\n"+want) {
		w.t.Errorf("the worker should report %q, and has printed:\n%s", want, got)
	}
	if state := w.cmd.ProcessState; state.Success() != strings.HasPrefix(want, "stored") {
		w.t.Errorf("the worker should report %q, and has ended with %v", want, state)
	}
}

// wantVersions checks how often the key was written, and its last value.
func (w *rubyWorker) wantVersions(count uint64, last string) {
	w.t.Helper()
	if got := w.node.Get(w.t, w.key); string(got.Body) != last {
		w.t.Fatalf("the key has %s, want %s", got.Body, last)
	}
	if got := w.node.Entry(w.t, w.key).Version; got != count {
		w.t.Errorf("the key was written %d times, want %d", got, count)
	}
}

func (w *rubyWorker) wantReleased() {
	w.t.Helper()
	if lock := w.lock(); lock.Held {
		w.t.Errorf("%s still holds the lock", lock.Holder)
	}
}

// writeTrap stands for a network that loses each PUT, or its response, until it hangs up. It loses at
// least one, and passes on all other requests.
type writeTrap struct {
	url    string
	caught atomic.Bool
	hangUp context.CancelFunc // breaks the connections of those PUTs
}

func startWriteTrap(t *testing.T, n *harness.Node, arrives bool) *writeTrap {
	broken, hangUp := context.WithCancel(t.Context())
	trap := &writeTrap{hangUp: hangUp}
	forward := proxy.HTTP(n.URL)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Host, r.Header["X-Forwarded-For"] = n.Flag("--http"), nil // so that the node sees no proxy
		isOver := trap.caught.Load() && broken.Err() != nil
		if r.Method != http.MethodPut || isOver {
			forward.ServeHTTP(w, r)
			return
		}
		if arrives {
			answer := httptest.NewRecorder()
			forward.ServeHTTP(answer, r)
			if answer.Code >= http.StatusInternalServerError { // as during an election, so the worker must try again
				panic(http.ErrAbortHandler)
			}
		}
		trap.caught.Store(true)
		<-broken.Done()
		panic(http.ErrAbortHandler)
	}))
	t.Cleanup(server.Close)
	trap.url = server.URL
	return trap
}
