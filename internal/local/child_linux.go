package local

import "syscall"

// ChildAttributes put a child into a process group of its own, so that Ctrl-C in the terminal reaches
// only this process. The kernel kills the child when the thread that started it ends.
func ChildAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
