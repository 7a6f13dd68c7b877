//go:build linux

package system

import (
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/fencekv/fencekv/test/kit/counterparts"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/issuer"
)

var schemathesisSeed = flag.Int("schemathesis.seed", 1, "chooses the requests of TestSchemathesis")

// If this fails, an odd request crashes a node, or gets a response that a generated client can't read.
func TestSchemathesis(t *testing.T) {
	tool := counterparts.Chosen(t, "schemathesis")
	if tool == nil {
		t.Skip("make suite NAME=matrix runs this")
	}
	if !hasOnlyLoopback(t) {
		rerunWithoutNetwork(t, fmt.Sprint("-schemathesis.seed=", *schemathesisSeed))
		return
	}
	program := tool.Main(t)
	for _, run := range []string{"whole", "plain"} { // see hooks.py
		t.Run(run, func(t *testing.T) {
			t.Parallel()
			runSchemathesis(t, program, run)
		})
	}
}

func runSchemathesis(t *testing.T, program, run string) {
	node := harness.StartProtected(t, 1).Nodes[0]
	node.Put(t, "0", "the first key that schemathesis tries", nil)
	cmd := exec.CommandContext(t.Context(), program, "run", node.URL+"/v1/openapi.yaml", "--url", node.URL,
		"--seed", fmt.Sprint(*schemathesisSeed), "--max-examples", "10", "--phases", "coverage,fuzzing", "--no-color")
	cmd.Dir = t.TempDir()
	if err := os.CopyFS(cmd.Dir, os.DirFS("testdata/schemathesis")); err != nil {
		t.Fatal(err)
	}
	cmd.Env = []string{"HOME=" + cmd.Dir, "RUN=" + run, "SCHEMATHESIS_HOOKS=hooks", "SECRET=" + node.Secret, "ISSUER=" + issuer.Start(t).URL}
	output, err := cmd.CombinedOutput()
	t.Logf("%s", output)
	if err != nil {
		t.Error(err)
	}
	// With a revoked secret, the run would have got only 401.
	if a := node.Put(t, "after schemathesis", "v", nil); a.Status != 201 {
		t.Errorf("a write after the run got %s", a)
	}
}

const isolatedVariable = "FENCEKV_TEST_ISOLATED"

// hasOnlyLoopback reports whether this is the run that rerunWithoutNetwork has started.
func hasOnlyLoopback(t *testing.T) bool {
	if os.Getenv(isolatedVariable) == "" {
		return false
	}
	interfaces, err := net.Interfaces()
	if err != nil {
		t.Fatal(err)
	}
	for _, i := range interfaces {
		if i.Flags&(net.FlagUp|net.FlagLoopback) == net.FlagUp {
			t.Fatalf("the test could reach a network through %s", i.Name)
		}
	}
	return true
}

// rerunWithoutNetwork runs the test in a new network namespace. Whatever address a generated request
// names, only the test's own servers can be reached there.
func rerunWithoutNetwork(t *testing.T, flags ...string) {
	args := []string{"-ec", `ip link set lo up; exec "$@"`, "sh", os.Args[0], "-test.v", "-test.run=^" + t.Name() + "$"}
	cmd := exec.CommandContext(t.Context(), "sh", append(args, flags...)...)
	cmd.Env = append(cmd.Environ(), isolatedVariable+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	output, err := cmd.CombinedOutput()
	t.Logf("%s", output)
	if err != nil {
		t.Fatalf("in a network namespace, which needs root and iproute2: %v", err)
	}
}
