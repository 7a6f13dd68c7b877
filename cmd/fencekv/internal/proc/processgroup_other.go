//go:build unix && !linux

package proc

// groupRuns always says yes, because without /proc it cannot tell running processes from ended
// ones.
func groupRuns(int) bool { return true }
