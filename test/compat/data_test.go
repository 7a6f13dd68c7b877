//go:build unix

package compat

import (
	"net/http"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/compat/frozen"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// TestFrozenData starts this build on the data directories of each release, and restores its backup.
// The node must answer as the release did: with the same values, history, locks, tokens, request
// records, principals and evidence. If this fails, an upgrade loses data.
func TestFrozenData(t *testing.T) {
	for _, r := range sameFormat() {
		answers := frozen.Load[frozen.Answers](t, r.file(frozen.AnswersFile))
		try := func(name, file string, test func(t *testing.T, n *harness.Node, path string, exchanges []frozen.Exchange)) {
			t.Run(r.Version+"/"+name, func(t *testing.T) {
				t.Parallel()
				test(t, harness.Start(t, 1).Nodes[0], r.file(file), answers[file])
			})
		}
		try("log", frozen.LogDirectory, checkDirectory)
		try("snapshot", frozen.SnapshotDirectory, checkDirectory)
		try("finalized", frozen.LogDirectory, checkFinalized)
		if !testing.Short() || r == Last() { // only those are new
			try("ten years later", frozen.LogDirectory, checkLater)
		}
		try("backup", frozen.BackupFile, checkBackup)
	}
}

func checkDirectory(t *testing.T, n *harness.Node, archive string, exchanges []frozen.Exchange) {
	startOn(t, n, archive)
	n.AwaitReady()
	checkAnswers(t, n, exchanges)
}

// checkLater finds frozen responses that depend on the date, before they fail some day.
func checkLater(t *testing.T, n *harness.Node, archive string, exchanges []frozen.Exchange) {
	if !*useHistory || runtime.GOARCH != "amd64" {
		t.Skip("sets the clock of a process, on amd64: run make suite NAME=compat")
	}
	clock, err := harness.FindWallClock(n.Binary)
	check(t, err)
	startOn(t, n, archive)
	check(t, clock.Set(n.Pid(), 10*365*24*time.Hour))
	n.AwaitReady()
	checkAnswers(t, n, exchanges)
}

// checkFinalized raises the level, and restarts the node from a snapshot in this build's format.
func checkFinalized(t *testing.T, n *harness.Node, archive string, exchanges []frozen.Exchange) {
	// What comes before the keys can't wait: it is about a waiter, which leaves after some seconds.
	keys := slices.IndexFunc(exchanges, func(e frozen.Exchange) bool { return strings.HasPrefix(e.Path, wire.RouteKV) })
	checkDirectory(t, n, archive, exchanges[:keys])
	n.Secret = exchanges[0].Secret
	raiseLevel(t, n)
	raised := n.Status(t).CommitIndex
	n.Stop()
	n.SetFlag("--snapshot-entries", "1")
	n.Start()
	n.AwaitReady()
	harness.Await(t, "a snapshot", func() bool { return newestSnapshot(n.Data()) >= raised })
	n.Stop()
	n.Start()
	n.AwaitReady()
	checkAnswers(t, n, exchanges[keys:])
}

func raiseLevel(t *testing.T, n *harness.Node) {
	harness.Await(t, "the level to be raised", func() bool { // the node must first announce its build
		return n.Send(t, "POST", wire.RouteFinalize, nil, nil).Status == http.StatusOK
	})
}

func checkBackup(t *testing.T, n *harness.Node, file string, exchanges []frozen.Exchange) {
	run(t, ".", thisBuild(), "verify", file)
	run(t, ".", thisBuild(), "restore", "--yes", "--allow-open", "--addr", n.Endpoint(), "--timeout", harness.Patience.String(), file)
	checkAnswers(t, n, exchanges)
}

// startOn replaces the data of a node.
func startOn(t *testing.T, n *harness.Node, archive string) {
	n.Kill()
	n.Wipe()
	frozen.Unpack(t, archive, n.Data())
	n.Start()
}

// newestSnapshot returns the Raft index of the newest snapshot in a data directory, or 0.
func newestSnapshot(data string) (newest uint64) {
	dirs, _ := filepath.Glob(filepath.Join(data, "raft/snapshots/*-*-*[0-9]")) // term, index and time
	for _, dir := range dirs {
		index, _ := strconv.ParseUint(strings.Split(filepath.Base(dir), "-")[1], 10, 64)
		newest = max(newest, index)
	}
	return newest
}

func checkAnswers(t *testing.T, n *harness.Node, exchanges []frozen.Exchange) {
	if len(exchanges) == 0 {
		t.Fatal("the release has no answers for it")
	}
	for _, e := range exchanges {
		e.Check(t, n.Client.Client)
	}
}
