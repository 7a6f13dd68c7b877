//go:build linux

package durability

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/kit/harness"
)

const keyFlag = "--encryption-key-file"

// TestPowerCutDuringRotation cuts the power of a node at each step of a key's rotation. If it fails, that
// leaves a directory that no key opens, or one that needs the old key although the node said otherwise.
func TestPowerCutDuringRotation(t *testing.T) {
	if _, err := exec.LookPath("strace"); err != nil {
		t.Skip("needs strace to stop a node at a system call")
	}
	count := report.drill(t, "power cut during a key's rotation")
	old, _ := harness.NewKey(t)
	disk := harness.NewDisk(t, 128)
	c := harness.StartProtected(t, 1, keyFlag, harness.SaveKeys(t, old), "--storage-low", "0") // no other node could make up for a loss
	n, book := c.Nodes[0], &ledger{}
	disks := c.OnDisks(disk)
	identity := filepath.Join(n.Data(), "identity.json")
	for round := range *rounds {
		for _, step := range []struct {
			name     string
			strace   []string // its options; nil for a node that has started
			newFile  bool     // lies beside identity.json at that moment
			replaced bool     // identity.json is, at least in the kernel's memory
		}{
			{"the new file is written", killAtChmod, true, false},
			{"the new file is synced", killAt("/^rename", before, "-P", identity), true, false},
			{"it has its name", killAt("/^rename", after, "-P", identity), false, true},
			{"the node serves", nil, false, true},
		} {
			count.rounds++
			l := startLoad(t, c, fmt.Sprint("rotation-", round, "-", count.rounds))
			l.progress(t, 10)
			n.Kill()
			next, public := harness.NewKey(t)
			n.SetFlag(keyFlag, harness.SaveKeys(t, next+old))
			if step.strace == nil {
				n.Start()
				n.AwaitReady()
			} else {
				startUntil(t, n, step.strace)
			}
			text, _ := os.ReadFile(identity)
			beside, _ := filepath.Glob(filepath.Join(n.Data(), ".identity.json.*"))
			if len(beside) > 0 != step.newFile || strings.Contains(string(text), public) != step.replaced {
				t.Fatalf("the node was not stopped when %s: the directory has %q and %s", step.name, beside, text)
			}
			harness.CutPower(disks, n)
			disk.Restore()
			if step.strace == nil {
				n.SetFlag(keyFlag, harness.SaveKeys(t, next)) // the operator has seen the new key in the status
			}
			n.Start()
			n.AwaitReady()
			beside, _ = filepath.Glob(filepath.Join(n.Data(), ".identity.json.*"))
			if got := n.Status(t).EncryptedTo; got != public || len(beside) > 0 {
				t.Errorf("after a cut when %s, the key is %s, want %s. Left over: %q", step.name, got, public, beside)
			}
			l.progress(t, 10)
			l.end(t, c, book, count)
			old = next
		}
	}
}

// The signals that end a process around a system call. Only SIGKILL keeps the kernel from making the call.
const before, after = "KILL", "ABRT"

// killAt returns the options with which strace ends a process at a system call.
func killAt(call, signal string, more ...string) []string {
	return append([]string{"-e", "trace=" + call, "-e", "inject=" + call + ":signal=" + signal}, more...)
}

// killAtChmod ends a node between the write of a new file and its sync. A node skips a chmod that changes nothing,
// so this one must keep the umask of startUntil, which gives the file a wrong mode.
var killAtChmod = []string{"-e", "trace=fchmod,umask", "-e", "inject=umask:retval=0", "-e", "inject=fchmod:signal=" + before}

// startUntil runs a node under strace until that has killed it.
func startUntil(t *testing.T, n *harness.Node, options []string) {
	t.Helper()
	binary, args := n.Binary, n.Args
	strace := []string{"-c", `umask 0277 && exec strace "$@"`, "sh", "-f", "-qq", "-e", "signal=none"} // see killAtChmod
	n.Binary, n.Args = "sh", slices.Concat(strace, options, []string{binary}, args)
	n.Start()
	n.AwaitEnd()
	n.Binary, n.Args = binary, args
}
