//go:build unix && !linux && !darwin

package proc

// Without a table of processes, the work is the command and its process group.

func processes() []process            { return nil }
func readProcess(int) (process, bool) { return process{}, false }
