//go:build unix

// Package freeze writes the data directories and the backup of a release. make campaign NAME=freeze copies it into
// the source of that release, so that all of it is written by the release's own code. make test-all runs it with
// this build and drops the files, so that the story is complete when the build becomes a release.
package freeze

import (
	"cmp"
	"flag"
	"os"
	"path/filepath"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/compat/frozen"
	"github.com/fencekv/fencekv/test/kit/harness"
)

var freezeTo = flag.String("freeze.to", "", "`directory` for the data of a release; make campaign NAME=freeze sets it")

func TestMain(m *testing.M) { os.Exit(harness.Run(m)) }

// TestFreezeData fails if the data lacks an operation or a kind of record. Then extend the scenarios of
// package everyop, or the story.
func TestFreezeData(t *testing.T) {
	c := harness.StartProtected(t, 1, "--history", "3", "--request-retention", "20m", "--max-requests", "3000000",
		"--max-value", "200000", "--max-size", "100000000")
	s := &story{t: t, c: c, n: c.Nodes[0]}
	s.tell()
	dir := cmp.Or(*freezeTo, t.TempDir())
	file := func(name string) string { return filepath.Join(dir, name) }

	s.withLog(func(l *storedLog) { frozen.NeedAllOperations(t, l.commands) })
	if len(snapshots(s.n)) > 0 {
		t.Fatal("a snapshot hides a part of the log")
	}
	frozen.Pack(t, file(frozen.LogDirectory), s.n.Data())

	// A running node finishes a sweep at once, and nobody writes fast here. TestFreezeLog has snapshots with both.
	frozen.NeedAllRecords(t, [][]byte{takeSnapshot(t, s.n)}, "sweep", "brief request record", "gap in the request records",
		"key of request hashes", "writer of short request records", "short request records", "hashes of requests", "mark of an encrypted cluster",
		"place of the next audit")
	s.n.Start()
	s.n.AwaitReady()
	check(t, os.WriteFile(file(frozen.BackupFile), s.send("GET", wire.RouteBackup, nil, nil).Body, 0o644))
	s.put("after-snapshot", "only in the log", nil)
	s.n.Kill()
	check(t, os.RemoveAll(filepath.Join(s.n.Data(), "admin.sock")))
	frozen.Pack(t, file(frozen.SnapshotDirectory), s.n.Data())

	answers := frozen.Answers{}
	for _, name := range []string{frozen.LogDirectory, frozen.SnapshotDirectory} {
		s.n.Wipe()
		frozen.Unpack(t, file(name), s.n.Data())
		s.n.Start()
		s.n.AwaitReady()
		answers[name] = s.newRecorder(s.n, s.n.Secret).askDirectory()
		s.n.Stop()
	}
	fresh := harness.Start(t, 1).Nodes[0]
	if output, err := harness.Command("restore", "--yes", "--allow-open", "--addr", fresh.Endpoint(), file(frozen.BackupFile)); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	answers[frozen.BackupFile] = s.newRecorder(fresh, "").askRestored()
	frozen.Save(t, file(frozen.AnswersFile), answers)
}

// takeSnapshot runs a stopped node until it has taken a snapshot, and returns that.
func takeSnapshot(t *testing.T, n *harness.Node) []byte {
	n.SetFlag("--snapshot-entries", "20")
	defer n.SetFlag("--snapshot-entries", "")
	n.Start()
	harness.Await(t, "a snapshot", func() bool { return len(snapshots(n)) > 0 })
	n.Stop()
	file, err := os.ReadFile(snapshots(n)[0])
	check(t, err)
	return file
}

func snapshots(n *harness.Node) []string {
	found, _ := filepath.Glob(filepath.Join(n.Data(), "raft/snapshots/*[0-9]/state.bin")) // the pattern is valid
	return found
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
