package proc

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
)

// groupRuns reports whether a process of the group is running, and not just waiting to be reaped.
// If /proc does not tell, the answer is yes. See proc_pid_stat(5).
func groupRuns(id int) bool {
	files, err := filepath.Glob("/proc/[0-9]*/stat")
	if err != nil || len(files) == 0 {
		return true
	}
	for _, file := range files {
		line, err := os.ReadFile(file)
		if err != nil {
			continue // it has ended
		}
		// The name is in parentheses and may contain anything.
		var state byte
		var parent, group int
		rest := line[bytes.LastIndexByte(line, ')')+1:]
		if _, err := fmt.Sscanf(string(rest), " %c %d %d", &state, &parent, &group); err != nil {
			return true
		}
		if group == id && state != 'Z' && state != 'X' {
			return true
		}
	}
	return false
}
