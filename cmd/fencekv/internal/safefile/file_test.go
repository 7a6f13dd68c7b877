package safefile

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// If this fails, a program that runs as another user than render can't read its configuration after
// the first change, or still reads the old one, because its path led to the file through a link.
func TestReplaceFileKeepsOwnerAndLink(t *testing.T) {
	dir := t.TempDir()
	file, link := filepath.Join(dir, "available"), filepath.Join(dir, "enabled")
	if err := os.WriteFile(file, []byte("old"), 0o640); err != nil {
		t.Fatal(err)
	}
	owner, group := os.Getuid(), os.Getgid()
	if owner == 0 { // only root can give a file to others
		owner, group = 1234, 5678
		if err := os.Chown(file, owner, group); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink("available", link); err != nil {
		t.Fatal(err)
	}
	if err := Replace(link, 0o600, strings.NewReader("new")); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(file)
	if err != nil {
		t.Fatal(err)
	}
	stat := info.Sys().(*syscall.Stat_t)
	got := fmt.Sprintf("%s %d:%d %o", text, stat.Uid, stat.Gid, info.Mode())
	if want := fmt.Sprintf("new %d:%d 640", owner, group); got != want {
		t.Errorf("the file behind the link is %q, want %q", got, want)
	}
}

// If this fails, the user of a node can make root replace any file of the machine.
func TestLinksOfOthers(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root to make files of another user")
	}
	const other = 1234
	for name, row := range map[string]struct {
		dir, link int    // their owners
		rest      string // of the path after the link
	}{
		"in their directory":    {other, 0, ""},
		"in a shared directory": {0, other, ""},
		"to a directory":        {other, other, "precious"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			precious, link := filepath.Join(t.TempDir(), "precious"), filepath.Join(dir, "link")
			if err := errors.Join(
				os.WriteFile(precious, []byte("old"), 0o600), os.Symlink(strings.TrimSuffix(precious, row.rest), link),
				os.Chown(dir, row.dir, -1), os.Lchown(link, row.link, -1),
			); err != nil {
				t.Fatal(err)
			}
			if err := Replace(filepath.Join(link, row.rest), 0o600, strings.NewReader("new")); err == nil {
				t.Error("the link was followed or replaced")
			}
			if text, err := os.ReadFile(precious); err != nil || string(text) != "old" {
				t.Errorf("the file behind the link has %q, %v", text, err)
			}
		})
	}
}

// If this fails, another user of the machine gets a new secret, or the service that has the old one can't
// read its successor.
func TestSecretInFileOfOther(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root to make files of another user")
	}
	for mode, want := range map[os.FileMode]bool{0o755: true, 0o777 | os.ModeSticky: false} {
		dir := t.TempDir()
		path := filepath.Join(dir, "secret")
		if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Chown(path, 1234, -1), os.Chmod(dir, mode)); err != nil {
			t.Fatal(err)
		}
		file, err := New(path, 0o600, true, strings.NewReader("new"))
		if (err == nil) != want {
			t.Errorf("in a directory with mode %s: %v", mode, err)
		}
		if err == nil {
			if err := file.Discard(); err != nil {
				t.Error(err)
			}
		}
	}
}
