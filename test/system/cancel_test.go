//go:build linux

package system

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/kit/harness"
)

const companyFiles = "../../examples/company"

// If this fails, Cancel in a company's CI leaves a bad value live, and blocks the revert.
func TestCompanyCancel(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		environment, step string
		signal            syscall.Signal
	}{
		"workflow stage":        {"staging", applyStep(t, "stage"), syscall.SIGINT},
		"workflow release":      {"prod", applyStep(t, "release"), syscall.SIGINT},
		"script stage":          {"staging", "exec ./pipeline.sh stage bad", syscall.SIGINT},
		"script stage, SIGTERM": {"staging", "exec ./pipeline.sh stage bad", syscall.SIGTERM},
		"script release":        {"prod", "exec ./pipeline.sh release bad", syscall.SIGINT},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRunner(t)
			target, prefix := c.environment+".target.yaml", "cfg/"+c.environment+"/"
			threadsAre := func(want string) func() bool {
				return func() bool { return r.run("fencekv get "+prefix+"worker/threads") == want }
			}
			r.run("fencekv apply " + target + " --rollout=false")
			r.start("exec fencekv exec --watch --wait 0s --healthy-after 100ms --prefix " + prefix + "worker/ -- sleep 600")
			harness.Await(t, "the worker to start", func() bool {
				return strings.Contains(r.run("fencekv rollout status "+prefix+" || true"), "1 of 1 consumer healthy")
			})
			r.run("echo 'threads: 99' >config/worker.yaml; fencekv diff " + target + " --out prod.plan")

			shell := r.start(c.step)
			harness.Await(t, "the change", threadsAre("99"))
			// A runner signals only the step's shell. Once that has exited, it kills the rest.
			if err := shell.Process.Signal(c.signal); err != nil {
				t.Fatal(err)
			}
			harness.Await(t, "the step to end", func() bool { return !isRunning(shell.Process.Pid) })
			_ = syscall.Kill(-shell.Process.Pid, syscall.SIGKILL) // fails if nothing is left
			if shell.Wait() == nil {
				t.Error("the canceled step has succeeded")
			}
			if !threadsAre("2")() {
				t.Error("the canceled change is still live")
			}
			r.run("echo 'threads: 3' >config/worker.yaml; fencekv apply " + target + " --yes --bake 0s")
		})
	}
}

// applyStep returns the script with which a job of the example's workflow rolls out.
func applyStep(t *testing.T, job string) string { return workflowStep(t, job, "fencekv apply") }

// workflowStep returns the first script of a job that has a command.
func workflowStep(t *testing.T, job, command string) string {
	text, err := os.ReadFile(companyFiles + "/github-workflow.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var workflow struct {
		Jobs map[string]struct{ Steps []struct{ Run string } }
	}
	if err := yaml.Unmarshal(text, &workflow); err != nil {
		t.Fatal(err)
	}
	for _, step := range workflow.Jobs[job].Steps {
		if strings.Contains(step.Run, command) {
			return step.Run
		}
	}
	t.Fatalf("the job %s has no %s", job, command)
	return ""
}

// ciRunner runs steps in a copy of examples/company, against its own node.
type ciRunner struct {
	t   *testing.T
	dir string
	env []string
}

func newRunner(t *testing.T) *ciRunner {
	dir, bin := t.TempDir(), t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(companyFiles)); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(os.Getenv(harness.BinaryVariable), filepath.Join(bin, "fencekv")); err != nil {
		t.Fatal(err)
	}
	r := &ciRunner{t: t, dir: dir, env: slices.Concat(os.Environ(), []string{
		"FENCEKV_ADDR=" + harness.Start(t, 1).Nodes[0].URL,
		"PATH=" + bin + ":" + os.Getenv("PATH"),
		"XDG_CONFIG_HOME=" + bin,
		"MESSAGE=bad",
		"RUN_NUMBER=42",
	})}
	r.run("fencekv policy set cfg/ --retention 90d")
	return r
}

// run returns the output of a script that must succeed.
func (r *ciRunner) run(script string) string {
	r.t.Helper()
	output, err := r.shell(script).CombinedOutput()
	if err != nil {
		r.t.Fatalf("%s: %v\n%s", script, err, output)
	}
	return strings.TrimSpace(string(output))
}

// start leaves a script running, at most until the test ends.
func (r *ciRunner) start(script string) *exec.Cmd {
	shell := r.shell(script)
	if err := shell.Start(); err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() {
		if shell.ProcessState == nil {
			_ = syscall.Kill(-shell.Process.Pid, syscall.SIGKILL)
			_ = shell.Wait() // reports the kill
		}
	})
	return shell
}

// shell reads the script from a file, as a runner's does. With -c, bash would add an exec by itself.
func (r *ciRunner) shell(script string) *exec.Cmd {
	file := filepath.Join(r.t.TempDir(), "step.sh")
	if err := os.WriteFile(file, []byte(script), 0o600); err != nil {
		r.t.Fatal(err)
	}
	shell := exec.Command("bash", "-e", file)
	shell.Dir, shell.Env, shell.SysProcAttr = r.dir, r.env, local.ChildAttributes()
	return shell
}
