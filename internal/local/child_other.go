//go:build unix && !linux

package local

import "syscall"

// ChildAttributes put a child into a process group of its own, so that Ctrl-C in the terminal reaches
// only this process.
func ChildAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true}
}
