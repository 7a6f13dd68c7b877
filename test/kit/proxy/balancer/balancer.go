//go:build linux

// Package balancer runs the real nginx or HAProxy in a test.
package balancer

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// Start runs a program with a configuration, in which LISTEN stands for address and DIR for dir. For nginx,
// it is the inside of the block http. The program ends with the test, which skips if it is not installed.
func Start(t *testing.T, program, config, address, dir string) *local.Process {
	t.Helper()
	binary, err := exec.LookPath(program)
	if err != nil {
		if binary, err = exec.LookPath("/usr/sbin/" + program); err != nil {
			t.Skip(program + " is not installed")
		}
	}
	file := filepath.Join(dir, "config")
	args := []string{"-db", "-f", file}
	if program == "nginx" {
		args = []string{"-e", "stderr", "-c", file}
		config = `daemon off; master_process off; pid DIR/pid; events {}
http {
	log_format ids '$status $http_request_id'; access_log DIR/access.log ids;
	client_body_temp_path DIR/body; proxy_temp_path DIR/proxy;
	fastcgi_temp_path DIR/fastcgi; uwsgi_temp_path DIR/uwsgi; scgi_temp_path DIR/scgi;
` + config + "\n}"
	}
	if err := os.WriteFile(file, []byte(strings.NewReplacer("LISTEN", address, "DIR/", dir+"/").Replace(config)+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	p := &local.Process{Name: program, Binary: binary, Args: args, Log: filepath.Join(dir, "log")}
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			t.Logf("%s:\n%s", program, p.LogEnd())
		}
	})
	harness.Await(t, program+" to listen", func() bool {
		if !p.Runs() {
			t.Fatal(program + " has ended")
		}
		conn, err := net.Dial("tcp", address)
		return err == nil && conn.Close() == nil
	})
	return p
}
