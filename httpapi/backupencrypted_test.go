package httpapi_test

import (
	"strings"
	"testing"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/sys/keyfile"
	"github.com/fencekv/fencekv/snapshot"
	"github.com/fencekv/fencekv/snapshot/backupfile"
)

// If this fails, curl saves the passwords of an encrypted cluster as a plain file. Or fencekv backup, also that
// of 0.11.0, gets a file that it can't verify.
func TestBackupOfEncryptedNode(t *testing.T) {
	keys, err := keyfile.Generate()
	if err != nil {
		t.Fatal(err)
	}
	s := newSite(t)
	s.node.do(t, &fsm.Raise{Level: fsm.KnownLevel()})
	s.node.protection = cluster.BackupProtection{Recipients: keys.Recipients(), Marked: true}
	for accept, want := range map[string]string{
		"*/*": wire.TypeEncryptedBackup,
		wire.TypeEncryptedBackup + ", " + wire.TypeBytes: wire.TypeEncryptedBackup,
		wire.TypeBytes: wire.TypeBytes,
	} {
		got := s.do("GET", "/v1/backup", "", "Accept: "+accept).is(200, "").
			has("Content-Type", want).has(wire.HeaderRecipients, keys.Recipient().String())
		file, err := backupfile.Open(strings.NewReader(got.body), keys)
		if err != nil {
			t.Fatal(err)
		}
		equal(t, "encrypted for "+accept, want == wire.TypeEncryptedBackup, file.Encrypted)
		if info, err := snapshot.Verify(file, snapshot.NoLimit); err != nil || !info.EncryptedSource {
			t.Errorf("%s: the backup is %+v: %v", accept, info, err)
		}
	}
}
