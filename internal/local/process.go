package local

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"sync"
)

// Process is a program that can be killed and started again. It ends with this process: on Linux
// even if this one is killed.
type Process struct {
	Name   string
	Binary string // a path, or a name to look up in PATH
	Args   []string
	Log    string   // path of the file that its output is appended to
	Output *os.File // gets the output instead of Log; nil for Log

	mu    sync.Mutex    // guards the fields below
	cmd   *exec.Cmd     // of the last start; nil before the first
	ended chan struct{} // closed when cmd has ended
}

// Start starts the process. It does not wait until the process is ready for anything.
func (p *Process) Start() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.runs() {
		return fmt.Errorf("%s is already running", p.Name)
	}
	output := p.Output
	if output == nil {
		log, err := os.OpenFile(p.Log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
		if err != nil {
			return fmt.Errorf("open log: %w", err)
		}
		defer log.Close()
		output = log
	}
	cmd := exec.Command(p.Binary, p.Args...)
	cmd.Stdout, cmd.Stderr = output, output
	cmd.SysProcAttr = ChildAttributes()
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start %s: %w", p.Name, err)
	}
	ended := make(chan struct{})
	p.cmd, p.ended = cmd, ended
	go func() {
		_ = cmd.Wait() // its result is in cmd.ProcessState
		close(ended)
	}()
	return nil
}

// Signal sends a signal to the process. It fails if the process is not running.
func (p *Process) Signal(s os.Signal) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd == nil {
		return fmt.Errorf("%s was never started", p.Name)
	}
	if err := p.cmd.Process.Signal(s); err != nil {
		return fmt.Errorf("send %s to %s: %w", s, p.Name, err)
	}
	return nil
}

// Kill ends the process with SIGKILL, if it is running, and waits until it is gone.
func (p *Process) Kill() {
	_ = p.Signal(os.Kill) // fails if it has ended
	if ended := p.Ended(); ended != nil {
		<-ended
	}
}

// Runs reports whether the process was started and has not ended.
func (p *Process) Runs() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.runs()
}

func (p *Process) runs() bool {
	if p.cmd == nil {
		return false
	}
	select {
	case <-p.ended:
		return false
	default:
		return true
	}
}

// Ended returns a channel that is closed when the process of the last start has ended. It is nil
// before the first start.
func (p *Process) Ended() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.ended
}

// State says how the process ended. Call it after Ended.
func (p *Process) State() *os.ProcessState {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.cmd.ProcessState
}

// Pid returns the ID of the process, which must have been started.
func (p *Process) Pid() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.cmd.Process.Pid
}

// LogEnd returns the last lines of the log.
func (p *Process) LogEnd() string {
	const most = 6 << 10
	log, err := os.ReadFile(p.Log)
	if err != nil {
		return err.Error()
	}
	if len(log) > most {
		log = log[len(log)-most:]
		log = log[bytes.IndexByte(log, '\n')+1:]
	}
	return string(log)
}
