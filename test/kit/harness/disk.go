//go:build linux

package harness

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/internal/sys/durable"
)

// ioctl requests from linux/fs.h and fs/ext4/ext4.h.
const (
	fiFreeze     = 0xC0045877
	fiThaw       = 0xC0045878
	ext4Shutdown = 0x8004587D
	noLogFlush   = 2 // argument of ext4Shutdown: lose everything that is not on the disk yet
)

// Disk is an ext4 file system in a file. It has the data directory of one node, and can fail like a
// real disk.
type Disk struct {
	t      testing.TB
	image  string
	path   string // where it is mounted
	frozen bool
}

// NewDisk creates a disk. It skips the test if it may not mount file systems. Call it before Start,
// so that the cluster ends before the disk.
func NewDisk(t testing.TB, megabytes int64) *Disk {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root to mount file systems")
	}
	dir := t.TempDir()
	d := &Disk{t: t, image: filepath.Join(dir, "image"), path: filepath.Join(dir, "mounted")}
	err := errors.Join(os.Mkdir(d.path, 0o700), os.WriteFile(d.image, nil, 0o600), os.Truncate(d.image, megabytes<<20))
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range [][]string{{"mkfs.ext4", "-q", "-F", d.image}, d.mount()} {
		if output, err := exec.Command(line[0], line[1:]...).CombinedOutput(); err != nil {
			t.Skipf("cannot create a file system: %s: %v %s", line[0], err, output)
		}
	}
	t.Cleanup(d.end)
	return d
}

func (d *Disk) mount() []string { return []string{"mount", "-o", "loop", d.image, d.path} }

// Path returns where the disk is mounted.
func (d *Disk) Path() string { return d.path }

// Flushes returns how often the file system has told the disk to empty its cache.
func (d *Disk) Flushes() int {
	d.t.Helper()
	const field = 15 // see Documentation/block/stat.rst of Linux
	var mounted unix.Stat_t
	if err := unix.Stat(d.path, &mounted); err != nil {
		d.t.Fatal(err)
	}
	stat, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(mounted.Dev), unix.Minor(mounted.Dev)))
	if err != nil {
		d.t.Fatal(err)
	}
	flushes, err := strconv.Atoi(strings.Fields(string(stat))[field])
	if err != nil {
		d.t.Fatal(err)
	}
	return flushes
}

// Hold moves the data of a stopped node to the disk.
func (d *Disk) Hold(n *Node) {
	d.t.Helper()
	to := filepath.Join(d.path, "data")
	if err := os.CopyFS(to, os.DirFS(n.Data())); err != nil {
		d.t.Fatal(err)
	}
	unix.Sync() // the node had synced its files, so the copy must be synced, too
	n.Wipe()
	n.SetFlag("--data", to)
}

// OnDisks moves each node of a new cluster to a separate disk. Make the disks before the cluster.
func (c *Cluster) OnDisks(disks ...*Disk) map[*Node]*Disk {
	c.t.Helper()
	of := map[*Node]*Disk{}
	for i, n := range c.Nodes {
		n.Stop()
		disks[i].Hold(n)
		n.Start()
		n.AwaitReady()
		of[n] = disks[i]
	}
	return of
}

// HoldLog moves the log of a stopped node to the disk.
func (d *Disk) HoldLog(n *Node) {
	d.t.Helper()
	if n.Runs() {
		d.t.Fatalf("%s is running", n.Name)
	}
	n.Log = filepath.Join(d.path, "log")
}

// control sends an ioctl request to the file system.
func (d *Disk) control(request uintptr, argument uint32) {
	d.t.Helper()
	dir, err := os.Open(d.path)
	if err != nil {
		d.t.Fatal(err)
	}
	defer dir.Close()
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, dir.Fd(), request, uintptr(unsafe.Pointer(&argument))); errno != 0 {
		d.t.Fatalf("ask the file system for %#x: %v", request, errno)
	}
}

// Freeze makes every write hang until Thaw, or the end of the test.
func (d *Disk) Freeze() {
	d.t.Helper()
	d.control(fiFreeze, 0)
	d.frozen = true
	d.t.Cleanup(func() {
		if d.frozen {
			d.Thaw()
		}
	})
}

// Thaw ends a Freeze.
func (d *Disk) Thaw() {
	d.t.Helper()
	d.control(fiThaw, 0)
	d.frozen = false
}

// Cut cuts the power of the disk. Everything that was not synced is lost, and all later calls fail
// with EIO.
//
// No process may be using the disk: ext4 can confirm an fsync that is under way, and lose its data. No
// real power cut does that. Use CutPower or Break for the disk of a running node.
func (d *Disk) Cut() {
	d.t.Helper()
	d.control(ext4Shutdown, noLogFlush)
}

// CutPower ends the nodes at once, and cuts the power of their disks.
func CutPower(disks map[*Node]*Disk, nodes ...*Node) {
	for _, n := range nodes {
		_ = n.Signal(os.Kill) // fails if it has ended. From now on, no fsync returns to it
	}
	for _, n := range nodes {
		disks[n].Cut()
	}
	for _, n := range nodes {
		n.Crash()
	}
}

// Break cuts the power of the disk, and lets its node continue.
func (d *Disk) Break(n *Node) {
	d.t.Helper()
	_ = n.Signal(unix.SIGSTOP) // fails if it has ended
	Await(d.t, n.Name+" to stop", func() bool { return strings.Trim(threadStates(n.Pid()), "T") == "" })
	d.Cut()
	_ = n.Signal(unix.SIGCONT)
}

// Restore ends a Cut. It waits until no process uses the disk.
func (d *Disk) Restore() {
	d.t.Helper()
	Await(d.t, "the disk to be free", func() bool { return unix.Unmount(d.path, 0) == nil })
	// A mount namespace that any program has made meanwhile keeps the dead file system alive, and mount would
	// return that again. A copy of the image is a new disk.
	if devices, _ := exec.Command("losetup", "--associated", d.image).Output(); len(devices) > 0 {
		must(d.t, exec.Command("cp", "--sparse=always", d.image, d.image+".new").Run())
		must(d.t, os.Rename(d.image+".new", d.image))
	}
	line := d.mount()
	if output, err := exec.Command(line[0], line[1:]...).CombinedOutput(); err != nil {
		d.t.Fatalf("mount: %v %s", err, output)
	}
}

// Free returns the free space in bytes, without the part that is reserved for root.
func (d *Disk) Free() int64 {
	d.t.Helper()
	var fs unix.Statfs_t
	if err := unix.Statfs(d.path, &fs); err != nil {
		d.t.Fatal(err)
	}
	return int64(fs.Bavail) * fs.Bsize
}

// ballast returns the path of the file with which Fill fills the disk.
func (d *Disk) ballast() string { return filepath.Join(d.path, "ballast") }

// Fill fills the disk until only leave megabytes are free. With 0 it also fills the space reserved
// for root.
func (d *Disk) Fill(leave int64) {
	d.t.Helper()
	file, err := os.OpenFile(d.ballast(), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		d.t.Fatal(err)
	}
	defer file.Close()
	if leave == 0 {
		// This is much faster than writing. If it fails, the writes take the space.
		_ = unix.Fallocate(int(file.Fd()), 0, 0, d.Free())
		_, err = io.Copy(file, endless{})
		if !errors.Is(err, unix.ENOSPC) {
			d.t.Fatalf("fill the disk: %v", err)
		}
		return
	}
	for d.Free() > leave<<20 {
		if _, err := file.Write(make([]byte, min(1<<20, d.Free()-leave<<20+4096))); err != nil {
			d.t.Fatalf("fill the disk: %v", err)
		}
	}
}

// Empty frees the space that Fill has taken.
func (d *Disk) Empty() {
	d.t.Helper()
	// Without the sync, a power cut could bring the file back.
	if err := errors.Join(os.Remove(d.ballast()), durable.SyncDir(d.path)); err != nil {
		d.t.Fatal(err)
	}
}

// endless is a reader that never ends.
type endless struct{}

func (endless) Read(into []byte) (int, error) { return len(into), nil }

func (d *Disk) end() {
	Await(d.t, "the disk to be free", func() bool {
		err := unix.Unmount(d.path, 0)
		return err == nil || errors.Is(err, unix.EINVAL) // it is not mounted
	})
}

// FailSyncs uses strace to make every fsync of the process fail with EIO, and waits until the
// process or ctx ends. It returns an error if strace is missing or not allowed.
func (n *Node) FailSyncs(ctx context.Context) error {
	n.t.Helper()
	path, err := exec.LookPath("strace")
	if err != nil {
		return fmt.Errorf("needs strace to make fsync fail: %w", err)
	}
	var output bytes.Buffer
	const calls = "fsync,fdatasync"
	trace := exec.Command(path, "-f", "-e", "trace="+calls, "-e", "inject="+calls+":error=EIO", "-p", strconv.Itoa(n.Pid()))
	trace.Stderr = &output
	trace.SysProcAttr = local.ChildAttributes() // its own group, because it has a child while it starts
	if err := trace.Start(); err != nil {
		n.t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- trace.Wait() }()
	select {
	case err := <-ended:
		if err != nil { // without an error, the process has ended
			return fmt.Errorf("strace cannot attach to the process: %w %s", err, output.String())
		}
	case <-n.Ended():
	case <-ctx.Done():
		_ = unix.Kill(-trace.Process.Pid, unix.SIGKILL) // with a gentler signal, it can wait for ever for a process that is ending
		<-ended
	}
	return nil
}
