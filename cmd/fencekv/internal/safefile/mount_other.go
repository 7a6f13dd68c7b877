//go:build !linux

package safefile

// Only Linux mounts single files.

func isMounted(string) bool  { return false }
func isWritable(string) bool { return true }
