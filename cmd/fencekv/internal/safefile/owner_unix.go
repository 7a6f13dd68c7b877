//go:build unix

package safefile

import (
	"os"
	"syscall"
)

// ownerOf returns the user and the group that own a file, if the system has such numbers.
func ownerOf(info os.FileInfo) (user, group int, ok bool) {
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return 0, 0, false
	}
	return int(stat.Uid), int(stat.Gid), true
}
