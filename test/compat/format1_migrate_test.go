//go:build unix

package compat_test

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/compat"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// TestFormat1DirectoryNamesTheCommand keeps operators from wiping a directory that can be migrated.
func TestFormat1DirectoryNamesTheCommand(t *testing.T) {
	n := unpackFormat1(t, "wal")
	before := sumsOfFiles(t, n.Data())
	for _, args := range [][]string{n.Args, {"recover", "--data", n.Data(), "--yes"}} {
		checkRefused(t, "fencekv migrate --name n1 --data "+n.Data()+" --old-binary", args...)
	}
	checkFiles(t, before, n.Data())
}

// TestFormat1DirectoriesAreMigrated checks that nothing is lost in a migration, that each token is as
// valid as before or less, and that the original is kept.
func TestFormat1DirectoriesAreMigrated(t *testing.T) {
	old := compat.First().Binary(t)
	for _, store := range format1Stores {
		t.Run(store, func(t *testing.T) {
			t.Setenv("FENCEKV_HISTORY", "0") // must not reach the old binary
			n := unpackFormat1(t, store)
			before := sumsOfFiles(t, n.Data())
			args := []string{"migrate", "--name", "n1", "--data", n.Data(), "--old-binary", old, "-o", "json"}
			checkHas(t, "without --yes", map[string]any{
				"done": false, "others": []any{"n2", "n3"},
				"foreignKeys": []any{"_points/foreign%2Fkey/db", "foreign/huge", "foreign/key"},
			}, mustRunNew(t, args...))
			checkFiles(t, before, n.Data())
			for range 2 { // an operator who is not sure runs it again
				checkHas(t, "with --yes", map[string]any{"done": true}, mustRunNew(t, append(args, "--yes")...))
			}
			checkFiles(t, before, filepath.Join(n.Data(), "format1"))

			os.Unsetenv("FENCEKV_HISTORY")
			startFormat1Node(t, n)
			want := readFormat1(t, store)
			checkExchanges(t, n, append(want.Contents, want.Migrated...))
			for _, key := range []string{"foreign/key", "foreign/huge", "purged/key"} {
				lease := acquireAt(t, n, key)
				if lease.Token <= 50_000_000_000_000 {
					t.Errorf("token %d is not above the foreign one", lease.Token)
				}
				mustRunNew(t, "put", key, "ours", "--fence-token", fmt.Sprint(lease.Token), "--addr", n.Endpoint())
			}
		})
	}
}

// TestFormat1MigrationIsFinishedByTheNode starts a node on what a crash just after the new identity leaves.
func TestFormat1MigrationIsFinishedByTheNode(t *testing.T) {
	old, n := compat.First().Binary(t), unpackFormat1(t, "wal")
	before := sumsOfFiles(t, n.Data())
	mustRunNew(t, "migrate", "--data", n.Data(), "--old-binary", old, "--yes")
	id, err := cluster.LoadOrCreateIdentity(n.Data(), n.Name)
	if err != nil {
		t.Fatal(err)
	}
	for _, move := range [][2]string{{"raft", "raft.for-" + id.InstanceID}, {"format1/raft", "raft"}} {
		if err := os.Rename(filepath.Join(n.Data(), move[0]), filepath.Join(n.Data(), move[1])); err != nil {
			t.Fatal(err)
		}
	}
	startFormat1Node(t, n)
	checkExchanges(t, n, readFormat1(t, "wal").Contents)
	checkFiles(t, before, filepath.Join(n.Data(), "format1"))
}

// TestFormat1MigrationRefusesMistakes checks that a mistake gets a clear error and changes nothing.
func TestFormat1MigrationRefusesMistakes(t *testing.T) {
	n := unpackFormat1(t, "boltdb")
	before := sumsOfFiles(t, n.Data())
	for _, c := range []struct{ name, dir, binary, want string }{
		{"n2", n.Data(), newBinary(), `belongs to node "n1"`},
		{"n1", t.TempDir(), newBinary(), "is not the data directory of a node"},
		{"n1", n.Data(), newBinary(), "Check that --old-binary is release"},
		{"n1", n.Data(), filepath.Join(t.TempDir(), "missing"), "no such file"},
	} {
		checkRefused(t, c.want, "migrate", "--name", c.name, "--data", c.dir, "--old-binary", c.binary, "--yes")
		checkFiles(t, before, n.Data())
	}
}

// TestFormat1ClusterIsUpgraded follows CHANGELOG.md#migrate-from-010. The old binary must call none of the
// former addresses, where it could disturb nodes that still run.
func TestFormat1ClusterIsUpgraded(t *testing.T) {
	old := compat.First().Binary(t)
	c := startFormat1Cluster(t, old, 3)
	migrate := func(n *local.Node, more ...string) []string {
		return append([]string{"migrate", "--name", n.Name, "--data", n.Data(), "--old-binary", old, "-o", "json"}, more...)
	}
	checkRefused(t, "another process uses", migrate(c.Nodes[0], "--yes")...)
	lease := acquireAt(t, c.Nodes[0], "job")
	c.Nodes[0].Kill() // so it misses the write
	token := fmt.Sprint(lease.Token)
	mustRunNew(t, "put", "job", "before", "--fence-token", token, "--addr", c.Nodes[1].Endpoint())
	c.Kill()

	calls, stop := countCalls(t, c)
	var newest *local.Node
	var end struct{ Term, Index uint64 }
	for _, n := range c.Nodes {
		found := end
		if err := json.Unmarshal(mustRunNew(t, migrate(n)...), &found); err != nil {
			t.Fatal(err)
		}
		if found.Term > end.Term || found.Term == end.Term && found.Index > end.Index {
			newest, end = n, found
		}
	}
	mustRunNew(t, migrate(newest, "--yes")...)
	if stop(); calls.Load() > 0 {
		t.Errorf("the old binary made %d calls to former addresses", calls.Load())
	}

	for _, n := range c.Nodes {
		n.Binary = newBinary()
		n.SetFlag("--peers", "")
	}
	startFormat1Node(t, newest)
	var others []string
	for _, n := range c.Nodes {
		if n != newest {
			n.SetFlag("--data", t.TempDir())
			n.SetFlag("--join", newest.Endpoint())
			startFormat1Node(t, n)
			others = append(others, n.Endpoint())
		}
	}
	for _, n := range c.Nodes { // the leader lists a new voter before the others have stored that
		harness.Await(t, n.Name+" to know three voters", func() bool {
			_, members := exchange{Method: http.MethodGet, Path: "/v1/cluster"}.send(t, n)
			return strings.Count(string(members), `"voter":true`) == 3
		})
	}
	newest.Kill()
	endpoints := "--addr=" + strings.Join(others, ",")
	if got := strings.TrimSpace(string(mustRunNew(t, "get", "job", endpoints))); got != "before" {
		t.Errorf("the value is %q, want the last write of the old cluster", got)
	}
	mustRunNew(t, "put", "job", "after", "--fence-token", token, endpoints)
}

// countCalls listens on the addresses of a cluster that is stopped, until stop is called.
func countCalls(t *testing.T, c *local.Cluster) (calls *atomic.Int64, stop func()) {
	t.Helper()
	calls = new(atomic.Int64)
	var listeners []net.Listener
	stop = func() {
		for _, l := range listeners {
			l.Close()
		}
	}
	t.Cleanup(stop)
	for _, n := range c.Nodes {
		for _, flag := range []string{"--http", "--raft"} {
			l, err := net.Listen("tcp", n.Flag(flag))
			if err != nil {
				t.Fatal(err)
			}
			listeners = append(listeners, l)
			go func() {
				for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
					calls.Add(1)
					conn.Close()
				}
			}()
		}
	}
	return calls, stop
}

func acquireAt(t *testing.T, n *local.Node, resource string) (lease struct{ Token uint64 }) {
	t.Helper()
	status, body := exchange{
		Method: http.MethodPost, Path: "/v1/acquire/" + resource, Body: `{"holder":"test","ttlMs":3600000}`,
		Header: map[string]string{"Content-Type": "application/json"},
	}.send(t, n)
	if status != http.StatusCreated || json.Unmarshal(body, &lease) != nil {
		t.Fatalf("acquire %s: %s", resource, body)
	}
	return lease
}

// unpackFormat1 returns a node of the binary under test with a frozen data directory. It is not started.
func unpackFormat1(t *testing.T, store string) *local.Node {
	t.Helper()
	c, err := local.New(local.Options{Dir: t.TempDir(), Nodes: 1, Binary: newBinary()})
	if err != nil {
		t.Fatal(err)
	}
	n := c.Nodes[0]
	if err := os.Mkdir(n.Data(), 0o700); err != nil {
		t.Fatal(err)
	}
	unpack := exec.Command("tar", "--no-same-owner", "-xzf", format1File(store+".tar.gz"), "-C", n.Data())
	if output, err := unpack.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", unpack, err, output)
	}
	return n
}

func checkRefused(t *testing.T, want string, args ...string) {
	t.Helper()
	stdout, stderr, err := runNew(t, args...)
	if output := string(stdout) + stderr; err == nil || !strings.Contains(output, want) {
		t.Errorf("fencekv %s: %v, want an error with %q:\n%s", strings.Join(args, " "), err, want, output)
	}
}

func checkFiles(t *testing.T, want map[string]string, dir string) {
	t.Helper()
	if diff := cmp.Diff(want, sumsOfFiles(t, dir)); diff != "" {
		t.Errorf("files in %s (-want +got):\n%s", dir, diff)
	}
}

func sumsOfFiles(t *testing.T, dir string) map[string]string {
	t.Helper()
	sums := map[string]string{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		contents, err := os.ReadFile(filepath.Join(dir, path))
		sums[path] = fmt.Sprintf("%x", sha256.Sum256(contents))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return sums
}
