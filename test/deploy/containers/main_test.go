//go:build linux

// Package containers tests the image, the Compose file, the Helm chart and the Kubernetes manifests.
package containers

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/deploy/machine"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/page"
)

func TestMain(m *testing.M) { os.Exit(harness.Run(m)) }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	check(t, err)
	return string(text)
}

// binaryDir returns a directory that contains only the binary under test.
func binaryDir(t *testing.T) string {
	dir := t.TempDir()
	machine.Run(t, "cp", os.Getenv(harness.BinaryVariable), filepath.Join(dir, "fencekv"))
	return dir
}

func buildImage(t *testing.T) string {
	machine.NeedDocker(t)
	image := machine.UniqueName()
	machine.Docker(t, "build", "--no-cache", "-t", image, "-f", machine.Path(t, "deploy/docker/Dockerfile"), binaryDir(t))
	t.Cleanup(func() { machine.Docker(t, "rmi", image) })
	return image
}

// An operator follows a page of the docs, in a copy of a directory of deploy/.
type operator struct {
	t         *testing.T
	page      string
	dir       string   // the copy
	secretDir string   // the directory that setup.sh fills
	state     string   // file with the shell's directory, variables and functions
	ports     []string // free ports that replace 8700, 8710 and 8720 on this machine
}

func newOperator(t *testing.T, topic string) *operator {
	home := t.TempDir()
	o := &operator{t: t, dir: filepath.Join(home, "deploy", topic), state: filepath.Join(home, "state")}
	for range 3 {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		check(t, err)
		defer listener.Close()
		o.ports = append(o.ports, fmt.Sprint(listener.Addr().(*net.TCPAddr).Port))
	}
	o.page = o.withFreePorts(readFile(t, machine.Path(t, "docs/setup/"+topic+".md")), "localhost")
	check(t, os.CopyFS(o.dir, os.DirFS(machine.Path(t, "deploy/"+topic))))
	o.secretDir = filepath.Join(o.dir, "secrets")
	check(t, os.RemoveAll(o.secretDir))
	check(t, os.WriteFile(o.state, fmt.Appendf(nil, "cd %q; export PATH=%q:$PATH KUBECONFIG=%s", home, binaryDir(t), os.DevNull), 0o600))
	return o
}

func (o *operator) withFreePorts(text, host string) string {
	for i, port := range o.ports {
		text = strings.ReplaceAll(text, fmt.Sprintf("%s:87%d0", host, i), host+":"+port)
	}
	return text
}

// run runs commands as if all were typed into one shell.
func (o *operator) run(commands string) string {
	o.t.Helper()
	out, err := o.try(commands)
	check(o.t, err)
	return out
}

// try is run for commands that may fail. set -e alone would ignore a failure before &&.
func (o *operator) try(commands string) (string, error) {
	script := ". \"$0\"\n" + commands + "\n" + `[ $? = 0 ]; { export -p; declare -f; printf 'cd %q' "$PWD"; } >"$0"`
	return machine.Output(exec.Command("bash", "-eo", "pipefail", "-c", script, o.state))
}

// refuse expects that the commands fail, and print this text.
func (o *operator) refuse(commands, text string) {
	o.t.Helper()
	out, err := o.try("exec 2>&1\n" + commands)
	if err == nil || !strings.Contains(out, text) {
		o.t.Errorf("%s\nwant a failure with %q, got %v:\n%s", commands, text, err, out)
	}
}

// example returns the first example in a section of the page.
func (o *operator) example(heading, language string) string {
	o.t.Helper()
	examples := page.Code(page.Section(o.page, heading), language)
	if len(examples) == 0 {
		o.t.Fatalf("the page has no %s example under %q", language, heading)
	}
	return examples[0]
}

// follow runs the examples in a section of the page.
func (o *operator) follow(heading string) {
	o.t.Helper()
	examples := page.Code(page.Section(o.page, heading), "sh")
	if len(examples) == 0 {
		o.t.Fatalf("the page has no examples under %q", heading)
	}
	for _, example := range examples {
		o.run(example)
	}
}

// client returns a client of the nodes at these ports. Without a secret it is anonymous.
func (o *operator) client(secret string, ports ...string) *client.Client {
	cfg := client.Config{AuthToken: secret, TLS: client.TLSFiles{CA: filepath.Join(o.secretDir, "ca.pem")}}
	for _, port := range ports {
		cfg.Endpoints = append(cfg.Endpoints, "https://localhost:"+port)
	}
	c, err := client.New(cfg)
	check(o.t, err)
	o.t.Cleanup(c.Close)
	return c
}

func (o *operator) adminSecret() string {
	return strings.TrimSpace(readFile(o.t, filepath.Join(o.secretDir, "admin.secret")))
}

func (o *operator) checkStrangersRefused() {
	for _, port := range o.ports {
		_, err := o.client("", port).Get(o.t.Context(), "app/greeting")
		if problem, ok := errors.AsType[*wire.Problem](err); !ok || problem.Status != http.StatusUnauthorized {
			o.t.Errorf("a read without a credential: want status 401, got %v", err)
		}
	}
}

// checkEncrypted expects that all nodes use the operator's key.
func (o *operator) checkEncrypted() {
	public := o.run("grep -o 'age1.*' " + filepath.Join(o.secretDir, "data.key"))
	for _, port := range o.ports {
		harness.Await(o.t, "the node at port "+port+" to be encrypted", func() bool {
			return strings.Contains(o.run("fencekv status -o json --addr https://localhost:"+port+" || true"), `"encryptedTo":"`+public+`"`)
		})
	}
}

func (o *operator) awaitVoters() {
	harness.Await(o.t, "three voters", func() bool {
		return strings.Count(o.run("fencekv members ls -o json"), `"voter":true`) == 3
	})
}

// writeDuring keeps writing a key during a fault, and for some writes after it. Each write must succeed
// and raise the version by one. After the cure, each node must have the last one.
func (o *operator) writeDuring(what string, fault, cure func()) {
	t, key := o.t, "during "+what
	c := o.client(o.adminSecret(), o.ports...)
	var written atomic.Uint64
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	done := make(chan error, 1)
	go func() {
		for ctx.Err() == nil {
			w, err := c.Put(t.Context(), key, []byte("value"))
			if err == nil && w.Version != written.Add(1) {
				err = fmt.Errorf("write %d made version %d", written.Load(), w.Version)
			}
			if err != nil {
				done <- fmt.Errorf("%s: %w", key, err)
				return
			}
			time.Sleep(20 * time.Millisecond)
		}
		done <- nil
	}()
	for _, step := range []func(){fault, cure} {
		if step != nil {
			step()
		}
		want := written.Load() + 5
		harness.Await(t, "writes "+key, func() bool { return len(done) > 0 || written.Load() >= want })
	}
	stop()
	check(t, <-done)
	for _, port := range o.ports {
		node := o.client(o.adminSecret(), port)
		harness.Await(t, "each node to have the writes "+key, func() bool {
			entry, err := node.Get(t.Context(), key)
			return err == nil && entry.Version == written.Load()
		})
	}
	t.Logf("%d writes %s, none failed or lost", written.Load(), key)
}
