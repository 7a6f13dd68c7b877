package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/bench/fleet"
)

// callerProcess is a running program with callers, such as fleet/program. It gets a plan, and then responds
// to requests. All of those are lines of JSON.
type callerProcess struct {
	name      string
	log       string // file
	cmd       *exec.Cmd
	requests  io.Writer
	responses *json.Decoder
}

func startCallerProcess(ctx context.Context, name, dir string, plan any, command ...string) (*callerProcess, error) {
	p := &callerProcess{name: name, log: filepath.Join(dir, name+".log"), cmd: exec.CommandContext(ctx, command[0], command[1:]...)}
	log, err := os.Create(p.log)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	p.cmd.Stderr = log
	p.cmd.SysProcAttr = local.ChildAttributes()
	if p.requests, err = p.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	responses, err := p.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	p.responses = json.NewDecoder(responses)
	if err := p.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start the %s: %w", name, err)
	}
	if err := json.NewEncoder(p.requests).Encode(plan); err != nil {
		p.kill()
		return nil, p.explain(err)
	}
	return p, nil
}

func (p *callerProcess) exchange(request, response any) error {
	if err := json.NewEncoder(p.requests).Encode(request); err != nil {
		return p.explain(err)
	}
	if err := p.responses.Decode(response); err != nil {
		return p.explain(err)
	}
	return nil
}

// ask is exchange for a process of a fleet.
func (p *callerProcess) ask(request fleet.Request) (status fleet.Status, err error) {
	err = p.exchange(request, &status)
	return status, err
}

func (p *callerProcess) explain(err error) error {
	return fmt.Errorf("the process of the %s: %w\n%s", p.name, err, (&local.Process{Log: p.log}).LogEnd())
}

func (p *callerProcess) kill() {
	_ = p.cmd.Process.Kill() // fails if it has ended
	_ = p.cmd.Wait()
}
