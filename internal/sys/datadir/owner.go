package datadir

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/fencekv/fencekv/internal/sys/platform"
	"github.com/fencekv/fencekv/internal/text/shell"
)

// RootWarning returns a warning if root is about to write into another user's data directory. Otherwise it returns "".
func RootWarning(dir string) (warning, advice string) {
	if os.Geteuid() != 0 {
		return "", ""
	}
	for _, path := range []string{filepath.Join(dir, Identity), dir} { // the root of a volume may belong to anybody
		if user := owner(os.Stat(path)); user > 0 {
			warning = fmt.Sprintf("%s belongs to the user with the ID %d, who can't read the files that root creates", path, user)
			return warning, "Before that user runs the node, run: " + chownCommand(user, dir)
		}
	}
	return "", ""
}

// RootFileAdvice says what to do if root has left files in dir that keep this user's node from starting. Otherwise it
// returns "".
func RootFileAdvice(dir string) (advice string) {
	user := os.Geteuid()
	if user <= 0 {
		return ""
	}
	for _, name := range []string{Identity, Raft} {
		_ = filepath.WalkDir(filepath.Join(dir, name), func(path string, entry fs.DirEntry, err error) error {
			if err != nil || owner(entry.Info()) != 0 {
				return nil
			}
			advice = fmt.Sprintf("%s belongs to root. Delete nothing. As root, run: %s", path, chownCommand(user, dir))
			return fs.SkipAll
		})
	}
	return advice
}

// owner returns the ID of a file's user, or -1.
func owner(info fs.FileInfo, err error) int {
	if err != nil {
		return -1
	}
	if user, _, ok := platform.Owner(info); ok {
		return user
	}
	return -1
}

// chownCommand ends the directory with a slash, because chown -R would otherwise stop at a link to it.
func chownCommand(user int, dir string) string {
	return shell.Command("chown -R %d %s", user, filepath.Clean(dir)+"/")
}
