//go:build unix

package compat

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/fencekv/fencekv/test/kit/harness"
)

// encryptedValues are the keys of the encrypted node.
var encryptedValues = map[string]string{
	"app/in-snapshot": "hunter2",
	"app/in-log":      "correct horse",
}

// writeEncrypted leaves an encrypted directory with a snapshot and later entries, whose key has been rotated.
func writeEncrypted(d *desk) {
	d.fencekv("access", "new-key", "data.key")
	d.write("first.key", d.read("data.key"))
	d.start("--encryption-key-file", d.path("data.key"))
	d.fencekv("put", "app/in-snapshot", encryptedValues["app/in-snapshot"])
	d.takeSnapshot()
	d.rotateKey("second.key")
	d.fencekv("put", "app/in-log", encryptedValues["app/in-log"])
}

func useEncrypted(d *desk) {
	checkValues := func(when string) {
		for key, want := range encryptedValues {
			d.same(key+" "+when, string(d.node.Get(d.t, key).Body), want)
		}
	}
	d.refused(d.read("public"), d.binary, "recover", "--name", "n1", "--data", "data", "--encryption-key-file", "first.key")
	d.start("--encryption-key-file", d.path("data.key"))
	d.same("the node's public key", d.node.Status(d.t).EncryptedTo, d.read("public"))
	checkValues("after the upgrade")

	raiseLevel(d.t, d.node)
	d.takeSnapshot()
	d.rotateKey("third.key")
	checkValues("with a new level, snapshot and key")
}

// rotateKey puts a new key before those in data.key, and its public key into the file public.
func (d *desk) rotateKey(file string) {
	d.write("public", strings.TrimSpace(d.fencekv("access", "new-key", file)))
	d.write("data.key", d.read(file)+d.read("data.key"))
	d.restart()
}

// writeEncryptedBackups leaves a scheduled backup for two keys, and one of the command.
func writeEncryptedBackups(d *desk) {
	d.fencekv("access", "new-key", "data.key")
	offline := strings.TrimSpace(d.fencekv("access", "new-key", "offline.key"))
	check(d.t, os.Mkdir(d.path("backups"), 0o700))
	d.start("--encryption-key-file", d.path("data.key"), "--backup-recipient", offline, "--backup-dir", d.path("backups"), "--backup-interval", "1s")
	d.fencekv("put", "app/password", "scheduled")
	harness.Await(d.t, "a scheduled backup", func() bool {
		found, _ := filepath.Glob(d.path("backups/*.age")) // the pattern is valid
		return len(found) > 0
	})
	d.run("cp", "-R", "backups", "copies")
	d.fencekv("put", "app/password", "by hand")
	d.fencekv("backup", "store.fksnap.age", "--recipient", offline)
	d.node.Stop()
	d.node = nil
	d.run("rm", "-r", "data", "backups")
}

func useEncryptedBackups(d *desk) {
	d.fencekv("verify", "copies", "--encryption-key-file", "data.key")
	d.refused("age1", d.binary, "verify", "store.fksnap.age", "--encryption-key-file", "data.key")
	d.start("--encryption-key-file", d.path("data.key")) // a plain node refuses those of 0.12.0 and later
	for backup, want := range map[string]string{"copies": "scheduled", "store.fksnap.age": "by hand"} {
		d.fencekv("restore", backup, "--yes", "--encryption-key-file", "offline.key", "--timeout", harness.Patience.String())
		d.same("the password from "+backup, string(d.node.Get(d.t, "app/password").Body), want)
	}
}
