package safefile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// aclFor returns an ACL with which only the owner and one user can read.
func aclFor(user uint32) []byte {
	type entry struct {
		tag, rights uint16
		id          uint32
	}
	const owner, named, group, mask, others, nobody = 1, 2, 4, 16, 32, 1<<32 - 1
	acl, _ := binary.Append([]byte{2, 0, 0, 0}, binary.LittleEndian,
		[]entry{{owner, 6, nobody}, {named, 4, user}, {group, 0, nobody}, {mask, 4, nobody}, {others, 0, nobody}})
	return acl
}

// If this fails, a service loses the access that an ACL gave it, and the file's group gets it instead. Or the
// default ACL of the directory lets somebody read a file who could not before.
func TestReplaceKeepsACL(t *testing.T) {
	dir := t.TempDir()
	with, without := filepath.Join(dir, "with"), filepath.Join(dir, "without")
	if err := errors.Join(
		os.WriteFile(with, nil, 0o600), os.WriteFile(without, nil, 0o640),
		unix.Setxattr(with, posixACL, aclFor(1234), 0), unix.Setxattr(dir, "system.posix_acl_default", aclFor(5678), 0),
	); err != nil {
		t.Fatal(err)
	}
	check := WatchReaders(func(text string) { t.Error(text) }, with, without)
	if err := ReplaceAll(Content{with, 0o600, []byte("new")}, Content{without, 0o600, []byte("new")}); err != nil {
		t.Fatal(err)
	}
	check()
	for path, want := range map[string][]byte{with: aclFor(1234), without: nil} {
		if got := attribute(path, posixACL); !bytes.Equal(got, want) {
			t.Errorf("%s has the ACL %x, want %x", path, got, want)
		}
	}

	var warning string
	check = WatchReaders(func(text string) { warning += text }, with)
	if err := unix.Removexattr(with, posixACL); err != nil {
		t.Fatal(err)
	}
	if check(); !strings.Contains(warning, "ACL") {
		t.Errorf("the loss of an ACL gave the warning %q", warning)
	}
}
