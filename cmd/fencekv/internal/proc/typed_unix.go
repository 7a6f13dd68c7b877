//go:build unix

package proc

import (
	"os"
	"syscall"
)

// IsJobOfPrompt reports whether an interactive shell has started this process for a command line.
//
// Terminals don't tell that, because a script inherits them. But a shell with a prompt runs each command line in a new
// process group, while scripts, make and xargs keep their commands in their own.
func IsJobOfPrompt() bool {
	self, knowsSelf := readProcess(os.Getpid())
	parent, knowsParent := readProcess(os.Getppid())
	if !knowsSelf || !knowsParent {
		return false
	}
	// With ssh -t, docker -t or a terminal of a CI job, the parent is outside the session.
	isJob := parent.session == self.session && parent.group != self.group
	// sudo, the init of a container and a script with set -m make jobs too. But only a prompt outlives Ctrl-Z and Ctrl-\.
	hasPrompt := parent.ignores(syscall.SIGTSTP) && parent.ignores(syscall.SIGQUIT)
	return isJob && hasPrompt && !hasRunCommands()
}

// hasRunCommands reports whether this process has had children. Then it was a script, which has replaced itself with
// its last command.
func hasRunCommands() bool {
	var children syscall.Rusage
	return syscall.Getrusage(syscall.RUSAGE_CHILDREN, &children) == nil && children.Maxrss > 0
}
