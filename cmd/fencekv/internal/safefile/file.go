package safefile

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/internal/sys/durable"
	"github.com/fencekv/fencekv/internal/sys/platform"
)

// Replace writes a file. An existing file keeps its mode and ACL, and its owner and group if this process
// may set them. Use WatchReaders to tell the user if not. If path is a symbolic link, the file behind it is replaced.
func Replace(path string, mode os.FileMode, content io.Reader) error {
	file, err := New(path, mode, false, content)
	if err != nil {
		return err
	}
	return file.Replace()
}

// New writes the new content of a file, but leaves the file at path as it is until the caller
// calls Replace. If it is secret, a file that everybody can read gets the mode of a new one.
func New(path string, mode os.FileMode, secret bool, content io.Reader) (*durable.File, error) {
	path, err := fileBehind(path)
	if err != nil {
		return nil, err
	}
	if err := durable.CheckReplaceable(path); err != nil {
		return nil, err
	}
	owner, group := -1, -1 // those of this process
	keepsMode := false
	if info, err := os.Lstat(path); err == nil {
		if old := info.Mode().Perm(); !secret || !IsPublic(old) {
			mode, keepsMode = old, true
		}
		if user, users, ok := platform.Owner(info); ok {
			if secret && isPlanted(path, user) {
				return nil, fmt.Errorf("%s belongs to another user, who could read the secret\nRemove it, or give another path", path)
			}
			owner, group = user, users
		}
	}
	return durable.NewFile(path, mode, func(file *os.File) error {
		// This can fail if the process is not root. The file then belongs to it, like a new one.
		_ = file.Chown(-1, group)
		if keepsMode {
			copyACL(file, path)
		}
		_ = file.Chown(owner, -1)
		_, err := io.Copy(file, content)
		return err
	})
}

// MakePrivate gives a regular file the mode 0600 if anybody but its owner has a right to it.
func MakePrivate(path string) error {
	path, err := fileBehind(path)
	if err != nil {
		return err
	}
	info, err := os.Lstat(path)
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() || !platform.OthersMay(info.Mode(), 0o077) {
		return nil
	}
	return os.Chmod(path, 0o600)
}

// IsPublic reports whether every user of the machine can read a file with this mode.
func IsPublic(mode os.FileMode) bool { return platform.OthersMay(mode, 0o004) }

// isPlanted reports whether the owner of a file may have made it to read what is written there: it is a
// stranger, in a directory where others can make files.
func isPlanted(path string, owner int) bool {
	info, err := os.Stat(filepath.Dir(path))
	if err != nil || info.Mode()&0o022 == 0 || isOurs(path) {
		return false
	}
	dirOwner, _, ok := platform.Owner(info)
	return ok && dirOwner != owner
}

// fileBehind returns path without symbolic links. It follows only links that nobody but root and this
// user can have made. Otherwise the owner of a directory could choose which file root replaces.
// It does not notice if a directory is replaced by a link after the check.
func fileBehind(path string) (string, error) {
	for range 40 { // as many as Linux follows
		dir := filepath.Dir(path)
		if _, err := os.Stat(dir); err != nil { // such as links in a circle
			return "", fmt.Errorf("%s: %w", path, err)
		}
		if dir != filepath.Dir(dir) {
			var err error
			if dir, err = fileBehind(dir); err != nil {
				return "", err
			}
		}
		path = filepath.Join(dir, filepath.Base(path))
		target, err := os.Readlink(path)
		if err != nil {
			return path, nil // it is no link, or does not exist
		}
		if !isOurs(dir) || !isOurs(path) {
			return "", fmt.Errorf("%s is a link that another user can change\nRemove it, or give the path behind it", path)
		}
		if path = target; !filepath.IsAbs(target) {
			path = filepath.Join(dir, target)
		}
	}
	return "", fmt.Errorf("%s: too many links", path)
}

// isOurs reports whether a file or link belongs to root or this user.
func isOurs(path string) bool {
	info, err := os.Lstat(path)
	if err != nil {
		return false
	}
	owner, _, ok := platform.Owner(info)
	return ok && (owner == 0 || owner == os.Geteuid())
}

// Mode is the flag --mode. Files with values from the store may contain secrets, so by default
// only the owner can read them.
type Mode os.FileMode

func (m *Mode) Define(cmd *cobra.Command) {
	*m = 0o600
	cmd.Flags().Var(m, "mode", "`mode` of a new file, such as 0640; an existing file keeps its mode")
}

// String implements pflag.Value.
func (m *Mode) String() string { return fmt.Sprintf("%04o", uint32(*m)) }

// Type implements pflag.Value.
func (m *Mode) Type() string { return "mode" }

// Set implements pflag.Value.
func (m *Mode) Set(text string) error {
	n, err := strconv.ParseUint(text, 8, 32)
	if err != nil || n > 0o777 {
		return errors.New("must be an octal number up to 0777")
	}
	*m = Mode(n)
	return nil
}
