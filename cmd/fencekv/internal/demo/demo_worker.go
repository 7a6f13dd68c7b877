package demo

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/internal/sys/platform"
)

// lateWorker is worker A: a `fencekv put` that is stopped before it sends its write.
type lateWorker struct {
	cmd    *exec.Cmd
	stderr bytes.Buffer
}

func startLateWorker(ctx context.Context, environ []string, key string, token uint64) (*lateWorker, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find this binary: %w", err)
	}
	w := &lateWorker{cmd: exec.CommandContext(ctx, self, "put", key, "-", "--fence-token", wire.FormatNumber(token), "--output", cli.AsJSON, "--yes")}
	w.cmd.Env = environ
	w.cmd.Stderr = &w.stderr
	w.cmd.SysProcAttr = local.ChildAttributes()
	report, err := w.cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	if err := w.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start worker A: %w", err)
	}
	// The process reads its standard input before it writes, so it can't be too fast for the signal.
	err = platform.Freeze(w.cmd.Process)
	if err == nil {
		_, err = io.WriteString(report, reportOfA)
	}
	if err = errors.Join(err, report.Close()); err != nil {
		w.kill()
		return nil, fmt.Errorf("stop worker A: %w\n%s", err, w.stderr.String())
	}
	return w, nil
}

// finish lets the worker continue. It returns the store's refusal, or nil if the write was accepted.
func (w *lateWorker) finish() (*wire.Problem, error) {
	if err := platform.Thaw(w.cmd.Process); err != nil {
		return nil, fmt.Errorf("continue worker A: %w", err)
	}
	err := w.cmd.Wait()
	if err == nil {
		return nil, nil
	}
	var refused wire.Problem
	if json.Unmarshal(w.stderr.Bytes(), &refused) != nil {
		return nil, fmt.Errorf("worker A: %w\n%s", err, w.stderr.String())
	}
	return &refused, nil
}

// kill ends the process, if it still runs.
func (w *lateWorker) kill() {
	_ = w.cmd.Process.Kill()
	_ = w.cmd.Wait()
}
