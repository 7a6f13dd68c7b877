package diskid

import (
	"crypto/sha256"
	"fmt"
	"os"
	"syscall"
)

// Of names the file system of dir until the machine restarts. All processes on the machine get the same name, also in
// containers, and no other machine has it. It is empty if the system can't tell.
func Of(dir string) string {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	var stat syscall.Stat_t
	if err := syscall.Stat(dir, &stat); err != nil {
		return ""
	}
	sum := sha256.Sum256(fmt.Append(boot, stat.Dev))
	return fmt.Sprintf("%x", sum[:12])
}
