//go:build unix

package proc

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// process is a row of the system's table of processes.
type process struct {
	pid, parent, group, session int

	born    uint64 // grows with the time of its start
	ignored uint64 // bit n-1 is set if it ignores signal n
}

func (p process) ignores(s syscall.Signal) bool { return p.ignored&(1<<(s-1)) != 0 }

func bornAt(pid int) uint64 {
	p, _ := readProcess(pid)
	return p.born
}

// relatives returns rows of the table that include all descendants of this process, or nil if there is
// no table. If it adopts orphans, no other row can belong to its work.
func relatives(adopts bool) []process {
	if adopts {
		rows, ok := descendants()
		if ok {
			return append([]process{}, rows...)
		}
	}
	return processes()
}

// family finds and signals the processes of a work. It lives in the keeper.
type family struct {
	command int  // its process ID
	reaped  bool // the ID may belong to somebody else by now
	group   int  // the process group in which the command started
	shared  bool // fencekv and others are in that group, too
	session int
	adopts  bool // orphans become children of this process
	born    uint64

	asked map[int]syscall.Signal // by process group, the signal that has asked it to exit
}

// startFamily starts the command.
func startFamily(p plan) (*family, error) {
	f := &family{shared: p.ShareGroup, adopts: adoptOrphans(true), born: bornAt(os.Getpid()), asked: map[int]syscall.Signal{}}
	f.session, _ = unix.Getsid(0) // can't fail for this process
	ignore(p.Ignored)
	attributes := &syscall.ProcAttr{Env: p.Env, Files: []uintptr{0, 1, 2}, Sys: commandAttributes()}
	attributes.Sys.Setpgid = !p.ShareGroup
	var err error
	f.command, err = syscall.ForkExec(p.Path, p.Argv, attributes)
	if p.MayBeScript && errors.Is(err, syscall.ENOEXEC) && isText(p.Path) {
		f.command, err = syscall.ForkExec("/bin/sh", slices.Concat([]string{"sh", "--", p.Path}, p.Argv[1:]), attributes)
	}
	if err != nil {
		return nil, err
	}
	f.group = f.command
	if p.ShareGroup {
		// Get out of the way of Ctrl-Z and kill -9 %1. Another group would not do: a parent in the same
		// session makes the kernel believe that a shell can continue the job.
		f.group = syscall.Getpgrp()
		_, _ = syscall.Setsid() // fails only for the leader of a group
	}
	return f, nil
}

func isText(path string) bool {
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer file.Close()
	begin := make([]byte, 128)
	n, _ := file.Read(begin) // an empty file is a script
	return bytes.IndexByte(begin[:n], 0) < 0
}

// reap collects the children that have exited. It returns the status of the command if that is one
// of them.
func (f *family) reap() (command *syscall.WaitStatus, childless bool) {
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, syscall.WNOHANG, nil)
		switch {
		case errors.Is(err, syscall.EINTR):
		case pid <= 0:
			return command, errors.Is(err, syscall.ECHILD)
		case pid == f.command && !f.reaped:
			command, f.reaped = &status, true
		}
	}
}

// stage says what is left after the command has exited.
func (f *family) stage(childless bool) stage {
	if f.adopts && childless {
		return stageGone
	}
	// Look twice, because a process can fork and exit while the table is read.
	daemons := false
	for range 2 {
		members := f.members()
		if slices.ContainsFunc(members, func(p process) bool { return p.session == f.session }) {
			return stageEnded
		}
		daemons = daemons || len(members) > 0
	}
	switch {
	case daemons:
		return stageFinished
	case f.adopts: // there is a child that the table does not show
		return stageEnded
	}
	return stageGone
}

// members returns the processes of the work, parents before their children.
func (f *family) members() (found []process) {
	table := relatives(f.adopts)
	if table == nil {
		return f.guessMembers()
	}
	self := os.Getpid()
	children := map[int][]process{}
	for _, p := range table {
		orphan := !f.adopts && p.parent == 1 && p.group == f.group && p.born >= f.born && p.pid != self
		if p.parent == self || orphan {
			found = append(found, p)
		} else {
			children[p.parent] = append(children[p.parent], p)
		}
	}
	for i := 0; i < len(found); i++ {
		found = append(found, children[found[i].pid]...)
		delete(children, found[i].pid)
	}
	return found
}

// guessMembers returns what can be reached without a table of processes. A negative ID stands for a
// whole group.
func (f *family) guessMembers() []process {
	switch {
	case !f.shared && !errors.Is(syscall.Kill(-f.group, 0), syscall.ESRCH):
		return []process{{pid: -f.group, group: f.group, session: f.session}}
	case !f.reaped:
		return []process{{pid: f.command, group: f.group, session: f.session}}
	}
	return nil
}

// signal sends s to the members in the command's process group, or to all.
func (f *family) signal(s Signal, all bool) {
	// Servers such as gunicorn change their number of workers at these signals, which would stop their children.
	if s.Number == syscall.SIGTTIN || s.Number == syscall.SIGTTOU {
		if !f.reaped {
			_ = syscall.Kill(f.command, s.Number) // it may belong to another user
		}
		return
	}
	current, err := syscall.Getpgid(f.command) // programs such as timeout make their own group
	if err != nil {
		current = f.group
	}
	var targets []process
	for _, p := range f.members() {
		if !all && p.group != f.group && p.group != current {
			continue
		}
		if s.AsksToExit() && f.asked[p.group] != syscall.SIGTERM {
			f.asked[p.group] = s.Number
		}
		if !s.ToGroup || !f.shared || p.group != f.group {
			targets = append(targets, p)
		}
	}
	f.send(s.Number, targets)
}

// terminate sends SIGTERM to the members whose group has not had it. Many programs give up their
// cleanup at a second signal. So with gentle it also spares those that act on another signal.
func (f *family) terminate(gentle bool) {
	members := f.members()
	targets := slices.DeleteFunc(slices.Clone(members), func(p process) bool {
		had := f.asked[p.group]
		return had == syscall.SIGTERM || gentle && had != 0 && !p.ignores(had)
	})
	if gentle {
		for _, p := range targets {
			_ = syscall.Kill(p.pid, syscall.SIGTERM) // not to its group, where others may be spared
		}
	} else {
		f.send(syscall.SIGTERM, targets)
	}
	f.send(syscall.SIGCONT, members) // a stopped process would not see SIGTERM
}

// send signals processes. A group that belongs to the work alone gets the signal as a whole, which
// also reaches a child that has just been forked. Errors don't matter: the process is gone, or it
// belongs to another user and can only be waited for.
func (f *family) send(s syscall.Signal, targets []process) {
	sent := map[int]bool{}
	for _, p := range targets {
		id := p.pid
		if p.group == f.command {
			id = -p.group
		}
		if !sent[id] {
			sent[id] = true
			_ = syscall.Kill(id, s)
		}
	}
}
