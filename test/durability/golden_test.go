//go:build linux

package durability

import (
	"archive/tar"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/klauspost/compress/zstd"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/harness"
)

var update = flag.Bool("update", false, "write the golden data directories again with this build")

// golden describes the contents of a golden data directory. The build that wrote it has recorded
// them.
type golden struct {
	ClusterID              string
	Revision, Token, Floor uint64
	Entries                []wire.Entry
	Values                 [][]byte // of Entries
	Stale                  uint64   // a token of "job" that is stale
	Held                   wire.Granted
	Answer                 wire.Written // to request "golden-1"
}

var goldenKeys = []string{"app/db", "app/limits", "job", "plain"}

// TestGoldenDirectory starts this build on the data directory of an earlier one. If this fails, an
// upgrade loses data. The node must have all values and their history, locks, tokens and recorded
// answers, and must accept new writes. To write the directory again, run
//
//	go test ./test/durability -run GoldenDirectory -update
//
// After the first release, do that only for a new format.
func TestGoldenDirectory(t *testing.T) {
	// Start any node first, because that creates the directory.
	c := harness.Start(t, 1, "--snapshot-entries", "20", "--snapshot-interval", "20ms")
	n := c.Nodes[0]
	archive := filepath.Join("testdata", "golden.tar.zst")
	if *update {
		writeGolden(t, n, archive)
	} else {
		n.Stop()
	}
	n.Wipe()
	var want golden
	unpack(t, archive, n.Data(), &want)
	n.Start()
	n.AwaitReady()
	if diff := cmp.Diff(want, takeStock(t, n, want.Held, want.Stale)); diff != "" {
		t.Errorf("what was written (-) and is read (+):\n%s", diff)
	}
	next := harness.Decode[wire.Granted](t, n.Acquire(t, "other", nil, wire.Acquire{Holder: "w", TTLMs: 60_000}))
	put := harness.Decode[wire.Written](t, n.Put(t, "plain", "new", nil))
	if next.Token <= want.Token || put.Revision <= want.Revision {
		t.Errorf("continued with token %d after %d, revision %d after %d", next.Token, want.Token, put.Revision, want.Revision)
	}
}

// fillGolden writes data of every kind.
func fillGolden(t *testing.T, n *harness.Node) (held wire.Granted, stale uint64) {
	t.Helper()
	acquire := func(ttl int64) wire.Granted {
		return harness.Decode[wire.Granted](t, n.Acquire(t, "job", nil, wire.Acquire{Holder: "worker", TTLMs: ttl}))
	}
	first := acquire(60_000)
	harness.Decode[wire.Written](t, n.Put(t, "job", "first", harness.Header{"Fence-Token": wire.FormatNumber(first.Token), "Idempotency-Key": "golden-0"}))
	harness.Decode[wire.Changed](t, n.Release(t, "job", nil, first.LeaseID))
	for i := range 30 { // enough for a snapshot
		harness.Decode[wire.Written](t, n.Put(t, "app/db", fmt.Sprintf("host=db%d", i), nil))
	}
	harness.Await(t, "a snapshot", func() bool {
		found, _ := filepath.Glob(filepath.Join(n.Data(), "raft/snapshots/*/state.bin"))
		return len(found) > 0
	})
	held = acquire(86_400_000)
	goldenPut(t, n, held)
	harness.Decode[wire.Renewed](t, n.Send(t, "POST", wire.RouteRenew+"job", nil, wire.Renew{LeaseID: held.LeaseID}))
	harness.Decode[wire.Written](t, n.Put(t, "app/limits", "\x00\xff", nil))
	harness.Decode[wire.Written](t, n.Put(t, "plain", "old", nil))
	harness.Decode[wire.Written](t, n.Put(t, "gone", "x", nil))
	n.Send(t, "DELETE", harness.KV("gone"), nil, nil)
	return held, first.Token
}

// goldenPut sends the same request before and after the restart.
func goldenPut(t *testing.T, n *harness.Node, held wire.Granted) harness.Answer {
	t.Helper()
	return n.Put(t, "job", "second", harness.Header{"Fence-Token": wire.FormatNumber(held.Token), "Idempotency-Key": "golden-1"})
}

func takeStock(t *testing.T, n *harness.Node, held wire.Granted, stale uint64) golden {
	t.Helper()
	s := n.Status(t)
	g := golden{ClusterID: s.ClusterID, Revision: s.Revision, Token: s.Token, Floor: s.Floor, Held: held, Stale: stale}
	for _, key := range goldenKeys {
		g.Entries = append(g.Entries, withoutReadTime(t, n.Send(t, "GET", harness.KV(key)+"?meta", nil, nil)))
		g.Values = append(g.Values, n.Get(t, key).Body)
	}
	if a := n.Get(t, "gone"); a.Status != http.StatusNotFound {
		t.Errorf("what was deleted: %s", a)
	}
	if a := n.Put(t, "job", "late", harness.Header{"Fence-Token": wire.FormatNumber(stale)}); a.Problem().Code != wire.CodeStaleOwner {
		t.Errorf("a stale token: %s", a)
	}
	again := goldenPut(t, n, held)
	if again.Header.Get(wire.HeaderReplayed) != "true" {
		t.Errorf("a resend: %s %v", again, again.Header)
	}
	g.Answer = harness.Decode[wire.Written](t, again)
	g.Answer.Node, g.Answer.At, g.Answer.ClockMs = "", "", 0 // of the resend
	return g
}

func writeGolden(t *testing.T, n *harness.Node, archive string) {
	t.Helper()
	held, stale := fillGolden(t, n)
	want := takeStock(t, n, held, stale)
	n.Stop()
	if err := os.MkdirAll(filepath.Dir(archive), 0o755); err != nil {
		t.Fatal(err)
	}
	stock, err := json.Marshal(want)
	if err == nil {
		err = os.WriteFile(filepath.Join(n.Data(), "golden.json"), stock, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := pack(n.Data(), archive); err != nil {
		t.Fatal(err)
	}
}

func pack(dir, archive string) error {
	file, err := os.Create(archive)
	if err != nil {
		return err
	}
	defer file.Close()
	packed, err := zstd.NewWriter(file, zstd.WithEncoderLevel(zstd.SpeedBestCompression))
	if err != nil {
		return err
	}
	w := tar.NewWriter(packed)
	if err := w.AddFS(os.DirFS(dir)); err != nil {
		return err
	}
	if err := w.Close(); err != nil {
		return err
	}
	if err := packed.Close(); err != nil {
		return err
	}
	return file.Close()
}

func unpack(t *testing.T, archive, dir string, want *golden) {
	t.Helper()
	file, err := os.Open(archive)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	packed, err := zstd.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	defer packed.Close()
	for r := tar.NewReader(packed); ; {
		head, err := r.Next()
		if err == io.EOF {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(dir, filepath.FromSlash(head.Name))
		if head.FileInfo().IsDir() {
			err = os.MkdirAll(path, 0o700)
		} else if err = os.MkdirAll(filepath.Dir(path), 0o700); err == nil {
			err = unpackFile(r, path, head.FileInfo().Mode())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	stock, err := os.ReadFile(filepath.Join(dir, "golden.json"))
	if err == nil {
		err = json.Unmarshal(stock, want)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func unpackFile(from io.Reader, path string, mode fs.FileMode) error {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, mode.Perm())
	if err != nil {
		return err
	}
	defer file.Close()
	if _, err := io.Copy(file, from); err != nil {
		return err
	}
	return file.Close()
}
