package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// writeLimits has the limit of each device. It is that of the root cgroup, because the kernel's
// own threads do much of the writing.
const writeLimits = "/sys/fs/cgroup/blkio/blkio.throttle.write_bps_device"

// slowDisk is an ext4 file system on a loop device, whose bandwidth can be limited.
type slowDisk struct {
	dir    string // where it is mounted
	number string // of the device, such as 7:0
}

// newSlowDisk mounts a disk without a limit at dir. Call remove when no process uses it.
func newSlowDisk(dir string, bytes int64) (*slowDisk, error) {
	if _, err := os.Stat(writeLimits); err != nil || os.Geteuid() != 0 {
		return nil, errors.New("-bandwidth needs root, and the controller blkio of cgroup v1")
	}
	image := dir + ".image"
	if err := errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(image, nil, 0o600), os.Truncate(image, bytes)); err != nil {
		return nil, err
	}
	// A lazy mkfs would leave writes for the measurement.
	if _, err := outputOf("mkfs.ext4", "-q", "-F", "-E", "lazy_itable_init=0,lazy_journal_init=0", image); err != nil {
		return nil, err
	}
	device, err := outputOf("losetup", "--find", "--show", "--direct-io=on", image)
	if err != nil {
		return nil, err
	}
	defer outputOf("losetup", "--detach", device) // a mounted device stays until it is unmounted
	number, err := os.ReadFile(filepath.Join("/sys/block", filepath.Base(device), "dev"))
	if err != nil {
		return nil, err
	}
	if _, err := outputOf("mount", device, dir); err != nil {
		return nil, err
	}
	return &slowDisk{dir: dir, number: strings.TrimSpace(string(number))}, nil
}

// limit sets the bytes that the disk writes in a second, or removes the limit with 0.
func (d *slowDisk) limit(bytes uint64) error {
	return os.WriteFile(writeLimits, fmt.Appendf(nil, "%s %d", d.number, bytes), 0)
}

// remove also removes the limit, which the next user of the loop device would otherwise get.
func (d *slowDisk) remove() error {
	limitErr := d.limit(0)
	_, err := outputOf("umount", d.dir)
	return errors.Join(limitErr, err)
}

func outputOf(name string, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.Command(name, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", name, err, stderr.String())
	}
	return strings.TrimSpace(string(out)), nil
}
