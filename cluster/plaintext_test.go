package cluster_test

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/klauspost/compress/zstd"
	"go.etcd.io/bbolt"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/sys/keyfile"
	"github.com/fencekv/fencekv/snapshot"
)

// TestNoPlaintextInFiles plays a thief who copies a data directory in the middle of a restore. If it fails,
// an encrypted directory reveals a secret. The plain directory proves that the search would find it.
func TestNoPlaintextInFiles(t *testing.T) {
	everywhere := []string{"incoming-*.fksnap", "raft/snapshots/*/state.bin", "raft/wal/*.wal"}
	for kind, test := range map[string]struct {
		keys *keyfile.Keys
		want map[string][]string
	}{
		"encrypted": {keyfile.New(newKey(t)), map[string][]string{}},
		"plain":     {nil, map[string][]string{"value": everywhere, "key name": everywhere, "member's key": {"identity.json"}}},
	} {
		t.Run(kind, func(t *testing.T) {
			c := newTCPClusterWith(t, func(o *cluster.Config) { o.Keys = test.keys }, "n1")
			dir, name, value := c.nodes["n1"].options.Dir, "planted/"+rand.Text(), rand.Text()
			c.put("1", name, strings.Repeat(value, 20)) // zstd would store a short one as it is
			c.leader().TakeSnapshot()
			stolen := copyDuringRestore(t, c.leader(), dir)
			c.holds(name, strings.Repeat(value, 20))

			identity, err := cluster.OpenIdentity(dir, "n1", test.keys)
			if err != nil {
				t.Fatal(err)
			}
			planted := map[string][]byte{"value": []byte(value + value), "key name": []byte(name), "member's key": identity.PrivateKey().Seed()}
			files, found := decodeFiles(t, stolen), map[string][]string{}
			for _, file := range slices.Sorted(maps.Keys(files)) {
				for what, secret := range planted {
					if slices.ContainsFunc(files[file], func(view []byte) bool { return bytes.Contains(view, secret) }) {
						found[what] = append(found[what], file)
					}
				}
			}
			if diff := cmp.Diff(test.want, found); diff != "" {
				t.Errorf("the files with secrets (-want +got):\n%s", diff)
			}
			all := []string{
				"identity.json", "incoming-*.fksnap", "raft/last-vote", "raft/snapshots/*/meta.crc", "raft/snapshots/*/meta.json",
				"raft/snapshots/*/state.bin", "raft/snapshots/*/state.crc", "raft/stable.db", "raft/wal/*.wal",
			}
			if diff := cmp.Diff(all, slices.Sorted(maps.Keys(files))); diff != "" {
				t.Errorf("a new kind of file needs a decoder here, and a row in docs/setup/encryption.md:\n%s", diff)
			}
		})
	}
}

// copyDuringRestore restores a node's own state. It returns a copy of dir from when the upload was complete.
func copyDuringRestore(t *testing.T, n *cluster.Node, dir string) (copied string) {
	t.Helper()
	state, _ := n.Stale()
	var image bytes.Buffer
	if _, err := snapshot.Write(&image, state); err != nil {
		t.Fatal(err)
	}
	order := cluster.RestoreOrder{Request: fsm.Request{ID: "restore"}}
	if _, err := n.Forecast(t.Context(), bytes.NewReader(image.Bytes()), order); err != nil {
		t.Fatal(err)
	}
	// The upload stays until its only part is applied. The node's own writes are smaller than that.
	release, size, ended := n.HoldApplying(), image.Len(), make(chan error, 1)
	go func() {
		d, err := n.Restore(t.Context(), &image, order)
		if err == nil && d.Outcome != fsm.OutcomeApplied {
			t.Errorf("the restore is %+v", d)
		}
		ended <- err
	}()
	for !n.Proposes(size) && len(ended) == 0 {
		<-time.After(time.Millisecond)
	}
	copied = t.TempDir()
	err := os.CopyFS(copied, os.DirFS(dir))
	release()
	if restored := <-ended; err != nil || restored != nil {
		t.Fatalf("copy: %v, restore: %v", err, restored)
	}
	return copied
}

// variablePart matches what differs between two files of one kind.
var variablePart = regexp.MustCompile(`[0-9][0-9a-f-]*`)

// decodeFiles returns all that somebody without a key can make of the files in dir, by their kind. It tries
// each decoding on each file.
func decodeFiles(t *testing.T, dir string) map[string][][]byte {
	t.Helper()
	mask, views := readMask(t, dir), map[string][][]byte{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := os.ReadFile(filepath.Join(dir, name))
		kind := variablePart.ReplaceAllString(name, "*")
		for _, view := range unmasked(bytes.TrimRight(data, "\x00"), mask) {
			views[kind] = slices.Concat(views[kind], [][]byte{view}, decompressed(t, view), fromText(view))
		}
		views[kind] = append(views[kind], decompressed(t, data)...)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return views
}

// readMask returns the mask of the log, if the directory has one.
func readMask(t *testing.T, dir string) (mask []byte) {
	t.Helper()
	db, err := bbolt.Open(filepath.Join(dir, "raft", "stable.db"), 0o600, &bbolt.Options{ReadOnly: true})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	_ = db.View(func(tx *bbolt.Tx) error {
		mask = bytes.Clone(tx.Bucket([]byte("conf")).Get([]byte("fencekv/log-mask")))
		return nil
	})
	return mask[:max(0, len(mask)-4)] // without its checksum
}

// unmasked returns data as it is, and without the mask for each place where an entry could begin.
func unmasked(data, mask []byte) [][]byte {
	views := [][]byte{data}
	for shift := range mask {
		view := make([]byte, len(data))
		for i, b := range data {
			view[i] = b ^ mask[(i+shift)%len(mask)]
		}
		views = append(views, view)
	}
	return views
}

// decompressed returns the contents of the zstd frames in data, as far as they can be read.
func decompressed(t *testing.T, data []byte) (views [][]byte) {
	for {
		at := bytes.Index(data, []byte{0x28, 0xB5, 0x2F, 0xFD})
		if at < 0 {
			return views
		}
		frame, err := zstd.NewReader(bytes.NewReader(data[at:]), zstd.WithDecoderConcurrency(1))
		if err != nil {
			t.Fatal(err)
		}
		content, _ := io.ReadAll(frame) // other bytes follow the frame
		frame.Close()
		views, data = append(views, content), data[at+1:]
	}
}

// fromText decodes the strings of JSON in data as hex and as base64.
func fromText(data []byte) (views [][]byte) {
	for text := range bytes.SplitSeq(data, []byte(`"`)) {
		for _, decode := range []func(string) ([]byte, error){hex.DecodeString, base64.StdEncoding.DecodeString} {
			if view, err := decode(string(text)); err == nil && len(view) > 0 {
				views = append(append(views, view), fromText(view)...)
			}
		}
	}
	return views
}
