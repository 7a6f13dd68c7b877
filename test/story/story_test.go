//go:build unix

// Package story runs the built binary through the main promises, on three real nodes. It is the part
// of make test that has real processes. The suite system has the details.
package story

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// report names both the lock and the key that it protects.
const report = "reports/daily"

func TestMain(m *testing.M) { os.Exit(harness.Run(m)) }

// If this fails, a worker that has lost its lock can overwrite its successor's result, or the death of
// a leader or a restore loses data.
func TestLateWriteThroughFailoverAndRestore(t *testing.T) {
	c := harness.Start(t, 3, harness.Steady)
	leader := c.Leader()
	survivors := c.Others(leader)

	t.Log("A loses its lock to B, and writes late")
	a := takeLock(t, leader, "A")
	a.write(leader)
	fencekv(t, leader, "locks", "revoke", report, "--yes")
	b := takeLock(t, leader, "B")
	b.write(leader)
	checkReport(t, c.Nodes, "B", a)

	t.Log("the leader dies, and B still holds the lock")
	leader.Kill()
	c.Leader()
	checkReport(t, survivors, "B", a)
	b.write(survivors[0])
	leader.Start()
	c.AwaitReady()

	t.Log("a restore undoes the work of C, and no earlier token is valid")
	backup := filepath.Join(t.TempDir(), "backup.fksnap")
	fencekv(t, survivors[0], "backup", backup)
	fencekv(t, survivors[0], "locks", "revoke", report, "--yes")
	undone := takeLock(t, survivors[1], "C")
	undone.write(survivors[1])
	fencekv(t, survivors[0], "restore", "--yes", backup)
	checkReport(t, c.Nodes, "B", a, b, undone)

	takeLock(t, leader, "D").write(leader)
	checkReport(t, c.Nodes, "D", a, b, undone)
}

// worker has got the lock at some time. It writes its own name.
type worker struct {
	t     *testing.T
	name  string
	token uint64
}

// takeLock asks for a lease that outlasts the test, so that only the story ends it.
func takeLock(t *testing.T, n *harness.Node, name string) worker {
	t.Helper()
	answer := n.Acquire(t, report, nil, wire.Acquire{Holder: name, TTLMs: time.Hour.Milliseconds()})
	return worker{t, name, harness.Decode[wire.Granted](t, answer).Token}
}

func (w worker) tryWrite(n *harness.Node) harness.Answer {
	w.t.Helper()
	return n.Put(w.t, report, w.name, harness.Header{"Fence-Token": wire.FormatNumber(w.token)})
}

func (w worker) write(n *harness.Node) {
	w.t.Helper()
	harness.Decode[wire.Written](w.t, w.tryWrite(n))
}

// checkReport checks that each node refuses the late workers, and returns the wanted value.
func checkReport(t *testing.T, nodes []*harness.Node, want string, late ...worker) {
	t.Helper()
	for _, n := range nodes {
		for _, w := range late {
			if answer := w.tryWrite(n); answer.Problem().Code != wire.CodeStaleOwner {
				t.Errorf("%s answers the late write of %s with %s", n.Name, w.name, answer)
			}
		}
		if answer := n.Get(t, report); string(answer.Body) != want {
			t.Errorf("%s returns %s, want %q", n.Name, answer, want)
		}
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
