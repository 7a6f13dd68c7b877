package local

import "syscall"

// ChildAttributes put a child into a process group of its own, so that Ctrl-C in the console reaches
// only this process.
func ChildAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{CreationFlags: syscall.CREATE_NEW_PROCESS_GROUP}
}
