package safefile

import (
	"fmt"
	"os"
	"strings"

	"github.com/fencekv/fencekv/internal/sys/platform"
)

// WatchReaders notes who can read some files. Call the result after you have replaced them. It calls warn for
// each that had other readers before, for example because only root can give a file its old owner.
func WatchReaders(warn func(text string), paths ...string) (check func()) {
	before := make([]*readers, len(paths))
	for i, path := range paths {
		before[i] = readersOf(path)
	}
	return func() {
		for i, path := range paths {
			if now := readersOf(path); now != nil && before[i] != nil && *now != *before[i] {
				warn(fmt.Sprintf("who can read %s has changed. %s", path, now.since(before[i])))
			}
		}
	}
}

// readers has all that decides who can read a file.
type readers struct {
	owner, group int
	mode         os.FileMode
	rules        string // see accessRules
}

// readersOf returns nil unless path leads to a regular file with an owner.
func readersOf(path string) *readers {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() {
		return nil
	}
	owner, group, ok := platform.Owner(info)
	if !ok {
		return nil
	}
	return &readers{owner, group, info.Mode().Perm(), accessRules(path)}
}

// since says what has changed.
func (r *readers) since(old *readers) string {
	var changes []string
	if r.owner != old.owner {
		changes = append(changes, fmt.Sprintf("Its owner is %d instead of %d", r.owner, old.owner))
	}
	if r.group != old.group {
		changes = append(changes, fmt.Sprintf("Its group is %d instead of %d", r.group, old.group))
	}
	if r.mode != old.mode {
		changes = append(changes, fmt.Sprintf("Its mode is %04o instead of %04o", uint32(r.mode), uint32(old.mode)))
	}
	if r.rules != old.rules {
		changes = append(changes, "Its ACL or security label is different")
	}
	return strings.Join(changes, ". ")
}
