//go:build linux

package system

import (
	"errors"
	"os/exec"
	"syscall"

	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/stall"
)

// hangingUpload starts a publish, and waits until its helper hangs. The lease lasts five seconds longer
// than the timeout. A stall of the machine can use the timeout up before the helper starts.
func (s *shellStory) hangingUpload(timeout string) (publish *exec.Cmd) {
	s.Helper()
	s.exits(0, `echo content >file; printf '#!/bin/sh\nstubborn upload; :\n' >fencekv-bucket; chmod +x fencekv-bucket`)
	err := stall.Retry(s, stall.Noticeable, func() error {
		publish = s.start("PATH=$PWD:$PATH exec fencekv publish file $NAME --bucket hangs://b --timeout " + timeout)
		harness.Await(s, "the upload", func() bool { return s.read("upload") != "" || !isRunning(publish.Process.Pid) })
		if s.read("upload") == "" {
			return errors.New("publish has ended before its upload")
		}
		return nil
	})
	if err != nil {
		s.Fatal(err)
	}
	return publish
}

// publishStories has the stories of the program that talks to object stores.
var publishStories = map[string]func(*shellStory){
	"kill -9": func(s *shellStory) {
		publish := s.hangingUpload("10m")
		s.kill(publish.Process.Pid, syscall.SIGKILL)
		s.wait(publish)
		s.gone("upload")
	},
	"SIGSTOP": func(s *shellStory) {
		s.kill(s.hangingUpload("3s").Process.Pid, syscall.SIGSTOP)
		s.gone("upload")
	},
	"SIGTERM": func(s *shellStory) {
		publish := s.hangingUpload("10m")
		s.kill(publish.Process.Pid, syscall.SIGTERM)
		s.exits(0, "$LOCK true")
		s.runs("upload", false)
		s.wait(publish)
	},
}
