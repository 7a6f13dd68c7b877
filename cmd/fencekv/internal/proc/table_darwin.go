package proc

import "golang.org/x/sys/unix"

// processes returns the table of processes, or nil if the system does not tell.
func processes() (table []process) {
	rows, _ := unix.SysctlKinfoProcSlice("kern.proc.all")
	for i := range rows {
		if p, ok := processOf(&rows[i]); ok {
			table = append(table, p)
		}
	}
	return table
}

// readProcess fails if the process is gone.
func readProcess(pid int) (process, bool) {
	row, err := unix.SysctlKinfoProc("kern.proc.pid", pid)
	if err != nil {
		return process{}, false
	}
	return processOf(row)
}

func processOf(row *unix.KinfoProc) (process, bool) {
	session, err := unix.Getsid(int(row.Proc.P_pid))
	return process{
		pid: int(row.Proc.P_pid), parent: int(row.Eproc.Ppid), group: int(row.Eproc.Pgid), session: session,
		born: uint64(row.Proc.P_starttime.Nano()), ignored: uint64(row.Proc.P_sigignore),
	}, err == nil
}
