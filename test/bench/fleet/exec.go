package fleet

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"

	"github.com/fencekv/fencekv/internal/local"
)

// execScript is the command of each `exec --watch`. It prints its number and its version, and then
// waits for input that never comes. So it ends with this process.
const execScript = `echo "$0 $VERSION"; read -r line`

// execPreparer returns the preparer for instances that are processes. All commands share two pipes.
func (f *instances) execPreparer() (func(*instance) (lifeFunc, error), error) {
	input, silence, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	starts, output, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	go func() {
		defer silence.Close()
		f.readStarts(starts)
	}()
	return func(i *instance) (lifeFunc, error) {
		return func(ctx context.Context) error {
			cmd := f.execCommand(ctx, i)
			cmd.Stdin, cmd.Stdout, cmd.Stderr = input, output, os.Stderr
			if err := cmd.Start(); err != nil {
				return err
			}
			i.pid.Store(int64(cmd.Process.Pid))
			_ = cmd.Wait() // its result is in cmd.ProcessState
			i.setVersion(0)
			i.losses.Add(1)
			return fmt.Errorf("exec --watch has ended: %s", cmd.ProcessState)
		}, nil
	}, nil
}

// execCommand restarts its command at once, so that no wait for other instances or changes is measured.
func (f *instances) execCommand(ctx context.Context, i *instance) *exec.Cmd {
	args := []string{"exec", "--watch", "--max-parallel", "0", "--wait", "10ms:10ms", "--healthy-after", "1s"}
	for _, layer := range i.layers {
		args = append(args, "--prefix", layer)
	}
	cmd := exec.CommandContext(ctx, f.Binary, append(args, "--", "sh", "-c", execScript, strconv.Itoa(i.number))...)
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "FENCEKV_ADDR=" + strings.Join(f.endpointsOf(i.number), ","),
		"FENCEKV_CACERT=" + f.CA, "FENCEKV_AUTH_TOKEN=" + f.Secrets[i.service],
	}
	cmd.SysProcAttr = local.ChildAttributes()
	return cmd
}

func (f *instances) readStarts(starts *os.File) {
	for lines := bufio.NewScanner(starts); lines.Scan(); {
		var number int
		var version int64
		if _, err := fmt.Sscan(lines.Text(), &number, &version); err != nil {
			f.note(fmt.Errorf("a command printed %q: %w", lines.Text(), err))
			continue
		}
		f.all[number].setVersion(version)
	}
}
