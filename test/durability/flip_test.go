//go:build linux

package durability

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// TestBitFlips flips one bit in a file of a stopped node, and starts the node. If this fails, the
// node serves a wrong value, or refuses to start without a word about which file is damaged.
func TestBitFlips(t *testing.T) {
	t.Parallel()
	c := harness.StartProtected(t, 3, "--snapshot-entries", "100", "--snapshot-interval", "20ms")
	want := fill(t, c)
	for what, pattern := range map[string]string{ // below the data directory
		"log": "raft/wal/*.wal", "stable store": "raft/stable.db", "identity": "identity.json",
		"snapshot": "raft/snapshots/*/state.bin", "snapshot's meta": "raft/snapshots/*/meta.json",
	} {
		count := report.drill(t, "one bit flipped: "+what)
		refused := 0
		for round := range 2 * *rounds {
			count.rounds++
			seed := rand.Uint64()
			if flipOne(t, c, pattern, c.Nodes[round%3], rand.New(rand.NewPCG(seed, 1)), want, count) {
				refused++
			}
			if t.Failed() {
				t.Fatalf("%s, seed %d", what, seed)
			}
		}
		t.Logf("%s: %d flips, %d refused", what, 2**rounds, refused)
	}
	destroy(c)
}

// fill writes several versions of many keys, so that there are snapshots. It returns the entries
// that the node must have.
func fill(t *testing.T, c *harness.Cluster) map[string]held {
	t.Helper()
	want := map[string]held{}
	n := c.Leader()
	for i := range 300 {
		key := fmt.Sprintf("k/%02d", i%30)
		harness.Decode[wire.Written](t, n.Put(t, key, fmt.Sprintf("value %d of %s", i, key), nil))
	}
	for i := range 30 {
		key := fmt.Sprintf("k/%02d", i)
		want[key] = held{withoutReadTime(t, n.Send(t, "GET", harness.KV(key)+"?meta", nil, nil)), string(n.Get(t, key).Body)}
	}
	for _, n := range c.Nodes {
		harness.Await(t, n.Name+" to have snapshots", func() bool {
			found, err := filepath.Glob(filepath.Join(n.Data(), "raft/snapshots/*/state.bin"))
			return err == nil && len(found) > 0
		})
	}
	return want
}

// flipOne does one round and reports whether the node refused.
func flipOne(t *testing.T, c *harness.Cluster, pattern string, n *harness.Node, rng *rand.Rand, want map[string]held, count *row) bool {
	t.Helper()
	n.Stop()
	files, err := filepath.Glob(filepath.Join(n.Data(), pattern))
	if err != nil || len(files) == 0 {
		t.Fatalf("no %s: %v", pattern, err)
	}
	f := flip(t, files[rng.IntN(len(files))], rng)
	n.Start()
	harness.Await(t, n.Name+" to be ready or to end", func() bool { return !n.Runs() || n.Ready() })
	right := n.Runs() && checkHeld(t, n, want, count)
	if right {
		n.Stop()
	} else {
		code, said := n.AwaitEnd()
		dir := filepath.Dir(f.path) // raft-wal names its directory
		if code != wire.ExitServer || !strings.Contains(said, dir) || !strings.Contains(said, "damaged") && !strings.Contains(said, "upgrade this node") {
			t.Errorf("bit %d of byte %d of %s: %s ended with %d and said\n%s", f.bit, f.at, f.path, n.Name, code, said)
		}
	}
	f.undo(t)
	n.Start()
	n.AwaitReady()
	return !right
}

// checkHeld compares the data of n with what it must have. It returns false if n has ended.
func checkHeld(t *testing.T, n *harness.Node, want map[string]held, count *row) bool {
	t.Helper()
	for key, w := range want {
		meta, err := n.Try("GET", harness.KV(key)+"?meta&consistency=stale", nil, nil)
		value, err2 := n.Try("GET", harness.KV(key)+"?consistency=stale", nil, nil)
		if errors.Join(err, err2) != nil {
			harness.Await(t, n.Name+", which no longer answers, to end", func() bool { return !n.Runs() })
			return false
		}
		count.writes++
		if got := (held{withoutReadTime(t, meta), string(value.Body)}); !reflect.DeepEqual(got, w) {
			t.Errorf("%s says of %s %+v, want %+v", n.Name, key, got, w)
		}
	}
	return true
}

// held is an entry that the node must have.
type held struct {
	entry wire.Entry
	value string
}

// withoutReadTime returns an entry without the fields that say when and where it was read.
func withoutReadTime(t *testing.T, a harness.Answer) wire.Entry {
	t.Helper()
	e := harness.Decode[wire.Entry](t, a)
	e.Read = wire.Read{}
	return e
}

// flipped is a flipped bit, and the bytes around it.
type flipped struct {
	path   string
	at     int
	bit    int
	from   int
	around []byte // from on, with the bit as it was made
}

// flip flips one bit in the used part of the file.
func flip(t *testing.T, path string, rng *rand.Rand) flipped {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	used := len(bytes.TrimRight(data, "\x00"))
	f := flipped{path: path, at: rng.IntN(used), bit: rng.IntN(8)}
	data[f.at] ^= 1 << f.bit
	f.from = max(0, f.at-16)
	f.around = bytes.Clone(data[f.from:min(len(data), f.at+17)])
	f.write(t, data[f.at])
	return f
}

// undo flips the bit back, unless the bytes around it were overwritten.
func (f flipped) undo(t *testing.T) {
	t.Helper()
	data, err := os.ReadFile(f.path)
	if os.IsNotExist(err) {
		return
	}
	if err != nil {
		t.Fatal(err)
	}
	if end := f.from + len(f.around); end <= len(data) && bytes.Equal(data[f.from:end], f.around) {
		f.write(t, data[f.at]^1<<f.bit)
	}
}

func (f flipped) write(t *testing.T, b byte) {
	t.Helper()
	file, err := os.OpenFile(f.path, os.O_WRONLY, 0)
	if err == nil {
		_, err = file.WriteAt([]byte{b}, int64(f.at))
		err = errors.Join(err, file.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
}
