package proc

import (
	"bufio"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// With the whole table, a restart of all commands of a machine costs the square of their number.
func TestOnlyDescendantsAreRead(t *testing.T) {
	// The grandchild reads from the same pipe, so both end with the test. It speaks once it has
	// started, because until then the signals that it ignores can change.
	shell := exec.Command("sh", "-c", "exec 3<&0; sh -c 'echo $$; read line' <&3 & wait")
	input, _ := shell.StdinPipe()
	output, _ := shell.StdoutPipe()
	if err := shell.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = shell.Wait() }()
	defer input.Close()
	line, _ := bufio.NewReader(output).ReadString('\n')
	grandchild, err := strconv.Atoi(strings.TrimSpace(line))
	if err != nil {
		t.Fatal(err)
	}

	_, err = os.Stat("/proc/thread-self/children")
	listsChildren := err == nil
	var pids []int
	for _, p := range relatives(true) {
		pids = append(pids, p.pid)
	}
	if !slices.Contains(pids, shell.Process.Pid) || !slices.Contains(pids, grandchild) {
		t.Errorf("%v lacks the child %d or the grandchild %d", pids, shell.Process.Pid, grandchild)
	}
	if listsChildren && slices.Contains(pids, os.Getpid()) {
		t.Errorf("the whole table was read: %d rows", len(pids))
	}
}
