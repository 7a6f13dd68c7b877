package cluster_test

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/sys/keyfile"
)

// startWithKeys starts n1 and n2. Those without keys are plain.
func startWithKeys(t *testing.T, keys map[string]*keyfile.Keys) (n1 *cluster.Node) {
	c := newTCPClusterWith(t, func(o *cluster.Config) { o.Keys = keys[o.Name] }, "n1", "n2")
	c.put("1", "password", "hunter2")
	c.holds("password", "hunter2")
	return c.nodes["n1"].process.Load()
}

func downloadBackup(t *testing.T, n *cluster.Node) []byte {
	t.Helper()
	var file bytes.Buffer
	state, _ := n.Stale()
	if _, err := n.BackupProtection().Write(&file, state); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

// If this fails, a restore through an encrypted node puts the values on the plain disk of another member. Or a
// program can't restore the backup that it has downloaded.
func TestRestoreOfEncryptedStore(t *testing.T) {
	key := keyfile.New(newKey(t))
	encrypted := startWithKeys(t, map[string]*keyfile.Keys{"n1": key, "n2": key})
	mixed := startWithKeys(t, map[string]*keyfile.Keys{"n1": key})
	stranger := startWithKeys(t, nil)
	backup := downloadBackup(t, encrypted)
	for name, test := range map[string]struct {
		into   *cluster.Node
		file   []byte
		allows bool
		reason cluster.Reason // empty if it is restored
		says   string
	}{
		"its own cluster":               {into: encrypted, file: backup},
		"one plain member":              {into: mixed, file: backup, reason: cluster.Conflict, says: "these members don't: n2."},
		"one plain member, allowed":     {into: mixed, file: backup, allows: true},
		"a cluster that is converted":   {into: mixed, file: downloadBackup(t, mixed)},
		"a node without the key":        {into: stranger, file: backup, allows: true, reason: cluster.BadImage, says: "--encryption-key-file"},
		"a file that is cut off":        {into: encrypted, file: backup[:len(backup)-1], reason: cluster.BadImage, says: "cut off"},
		"the backup of a plain cluster": {into: stranger, file: downloadBackup(t, stranger)},
	} {
		order := cluster.RestoreOrder{Request: fsm.Request{ID: strings.ReplaceAll(name, " ", "-")}, AllowPlainDisk: test.allows}
		d, err := test.into.Restore(t.Context(), bytes.NewReader(test.file), order)
		if test.reason == "" {
			if err != nil || d.Code != fsm.Restored {
				t.Errorf("%s: %s, %v", name, d.Code, err)
			}
			continue
		}
		if refused, ok := errors.AsType[*cluster.Error](err); !ok || refused.Reason != test.reason || !strings.Contains(err.Error(), test.says) {
			t.Errorf("%s: got %v, want %s with %q", name, err, test.reason, test.says)
		}
	}
}
