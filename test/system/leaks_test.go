//go:build linux

package system

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// leakTest is a cluster with access control, and the secrets and values that must stay in it.
type leakTest struct {
	t        *testing.T
	dir      string
	node     *local.Node // for the commands
	secrets  []wire.Secret
	values   []string
	commands bytes.Buffer // what the commands wrote to stderr
}

// If this fails, whoever reads logs, metrics or the list of processes can read values, or become
// somebody else. Or another user of the machine can read the node's files.
func TestNothingLeaks(t *testing.T) {
	dir := t.TempDir()
	l := &leakTest{t: t, dir: dir}
	c, err := local.New(local.Options{Dir: dir, Nodes: 3, Binary: os.Getenv(harness.BinaryVariable), Flags: []string{
		"--log-level", "trace", "--raft-rtt", "20ms", "--snapshot-entries", "10", "--snapshot-interval", "50ms",
	}})
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range c.Nodes {
		n.SetFlag("--audit-log", filepath.Join(dir, n.Name+".audit"))
	}
	l.node = c.Nodes[0]
	defer c.Kill()
	ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
	defer cancel()
	if err := c.Start(ctx); err != nil {
		c.ShowLogs(t.Output())
		t.Fatal(err)
	}

	l.switchOn()
	places := map[string]string{"/proc/*/cmdline": ""}
	stop := l.command("watch", "app/")
	var all sync.WaitGroup
	leases := make([][]string, len(c.Nodes))
	for i, n := range c.Nodes { // two of them forward to the leader
		all.Go(func() { leases[i] = l.requests(n) })
	}
	all.Wait()
	l.values = append(l.values, slices.Concat(leases...)...) // whoever knows one can release the lock
	l.run(l.values[0], "put", "app/0", "-", "--curl")
	l.run(`{"resource":"app/","ops":[{"op":"put","key":"app/1","value":"`+l.values[1]+`"}]}`, "txn", "-", "--curl")
	l.run(l.values[2], "put", "app/0", "-", "--if-revision", "1", "--curl") // refused
	l.run("", "rollback", "app/0", "--curl")
	lines, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range lines {
		line, _ := os.ReadFile(file) // fails if the process has ended
		places["/proc/*/cmdline"] += string(line)
	}
	stop()
	for _, n := range c.Nodes {
		if err := n.Signal(syscall.SIGHUP); err != nil { // as programs that rotate logs do
			t.Fatal(err)
		}
		for _, path := range []string{"/metrics", "/v1/status", "/v1/cluster", "/v1/decisions", "/v1/access", "/v1/locks"} {
			status, body := l.send(n, "GET", path, "", "Authorization: Bearer "+l.secrets[0].Text)
			if status != http.StatusOK {
				t.Errorf("%s: %d %s", path, status, body)
			}
			places[path] += body
		}
		_, backup := l.send(n, "GET", "/v1/backup", "", "Authorization: Bearer "+l.secrets[0].Text)
		places["backup"] += unpacked(t, backup)
	}
	places["bundle"] = l.bundle()
	if err := c.Stop(harness.Patience); err != nil {
		t.Error(err)
	}
	places["commands"] = l.commands.String()
	for _, n := range c.Nodes {
		for name, file := range map[string]string{"log": n.Log, "audit log": n.Flag("--audit-log")} {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			places[name] += string(text)
		}
	}
	for place, wanted := range map[string]string{
		"log": "[DEBUG]", "audit log": `"code":"break_glass"`, "commands": "Bearer ***", "/proc/*/cmdline": "watch\x00app/",
		"/metrics": `code="unauthenticated"`, "backup": l.values[0], "bundle": "3-n3/metrics.txt",
	} {
		if !strings.Contains(places[place], wanted) {
			t.Errorf("%s has no %q, so this test proves nothing:\n%.2000s", place, wanted, places[place])
		}
	}
	l.search(places)
	l.checkModes(dir, c.Nodes)
}

// switchOn switches access control on, and makes a principal for each further secret.
func (l *leakTest) switchOn() {
	l.t.Helper()
	file := filepath.Join(l.node.Data(), "admin.secret")
	l.must("access", "enable", "--data", l.node.Data(), "--curl")
	for i := range 5 {
		if i > 0 {
			name, rights := fmt.Sprint("p", i), "read"
			if i < 3 {
				rights = "read,write,lock,admin"
			}
			file = filepath.Join(l.dir, name)
			l.must("access", "grant", name, "app/", rights, "--curl")
			l.must("access", "secret", name, file, "--curl")
		}
		text, err := os.ReadFile(file)
		if err != nil {
			l.t.Fatal(err)
		}
		secret, err := wire.ParseSecret(strings.TrimSpace(string(text)))
		if err != nil {
			l.t.Fatal(err)
		}
		l.secrets = append(l.secrets, secret)
		l.values = append(l.values, fmt.Sprintf("canary-%d-%s", i, wire.NewSecret().Text[15:40]))
	}
}

// requests sends every secret and value in every way in which people send them, also wrong ones.
// It returns the IDs of the leases that it got.
func (l *leakTest) requests(n *local.Node) (leases []string) {
	for i, secret := range l.secrets {
		bearer, value := "Authorization: Bearer "+secret.Text, l.values[i]
		for _, c := range []struct{ method, path, body, header string }{
			{"PUT", "/v1/kv/app/x", value, bearer},
			{"GET", "/v1/kv/app/x", "", bearer},
			{"PUT", "/v1/kv/app/x", value, "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte("p:"+secret.Text))},
			{"PUT", "/v1/kv/app/x", value, "Authorization: " + secret.Text},
			{"PUT", "/v1/kv/app/x", value, bearer + "x"},
			{"PUT", "/v1/kv/app/x", value, "Fencekv-Principal: " + secret.Text},
			{"PUT", "/v1/kv/app/x?token=" + secret.Text, value, bearer},
			{"POST", "/v1/kv/app/x", value, bearer},
			{"PUT", "/v1/nowhere", value, bearer},
			{"POST", "/v1/txn", value, bearer},
			{"POST", "/v1/txn", `{"resource":"app/","ops":[{"op":"put","key":"app/x","value":"` + value + `"}]}`, bearer},
			{"POST", "/v1/txn?dry-run", `{"resource":"app/","ops":[{"op":"put","key":"app/x","value":"` + value + `"}]}`, bearer},
			{"PUT", "/v1/kv/_schema/app/typed", `{"type":"integer"}`, bearer},
			{"PUT", "/v1/kv/app/typed", `"` + value + `"`, bearer},
			{"POST", "/v1/restore", value, bearer},
			{"DELETE", "/v1/cluster/members/nobody", "", bearer},
			{"POST", "/v1/access", value, bearer},
			{"POST", "/v1/revoke/app/x", value, bearer},
		} {
			l.send(n, c.method, c.path, c.body, c.header)
		}
		_, granted := l.send(n, "POST", "/v1/acquire/app/"+n.Name, `{"holder":"A","ttlMs":60000,"waitMs":1}`, bearer) // only the leader can wait
		if _, rest, found := strings.Cut(granted, `"leaseId":"`); found {
			lease, _, _ := strings.Cut(rest, `"`)
			leases = append(leases, lease)
		}
		l.send(n, "POST", "/v1/revoke/app/"+n.Name, "", bearer)
	}
	if len(leases) == 0 {
		l.t.Errorf("%s has granted no lock, so it may have forwarded nothing", n.Name)
	}
	return leases
}

func (l *leakTest) send(n *local.Node, method, path, body, header string) (status int, answer string) {
	l.t.Helper()
	r, err := http.NewRequestWithContext(l.t.Context(), method, n.Endpoint()+path, strings.NewReader(body))
	if err != nil {
		l.t.Fatal(err)
	}
	name, text, _ := strings.Cut(header, ": ")
	r.Header.Set(name, text)
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		l.t.Fatal(err)
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	if err != nil {
		l.t.Fatal(err)
	}
	return response.StatusCode, string(data)
}

func (l *leakTest) prepare(ctx context.Context, stdin string, args []string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, l.node.Binary, args...)
	cmd.Env = append(os.Environ(), "FENCEKV_ADDR="+l.node.Endpoint())
	if len(l.secrets) > 0 {
		cmd.Env = append(cmd.Env, "FENCEKV_AUTH_TOKEN="+l.secrets[0].Text)
	}
	cmd.Stdin, cmd.Stderr = strings.NewReader(stdin), &l.commands
	return cmd
}

// run runs a command that may fail.
func (l *leakTest) run(stdin string, args ...string) {
	_ = l.prepare(l.t.Context(), stdin, args).Run()
}

// must runs a command that may not fail.
func (l *leakTest) must(args ...string) {
	l.t.Helper()
	if err := l.prepare(l.t.Context(), "", args).Run(); err != nil {
		l.t.Fatalf("%q: %v\n%s", args, err, &l.commands)
	}
}

// command starts a command that runs until stop is called.
func (l *leakTest) command(args ...string) (stop func()) {
	l.t.Helper()
	ctx, cancel := context.WithCancel(l.t.Context())
	cmd := l.prepare(ctx, "", args)
	cmd.Stderr = nil
	if err := cmd.Start(); err != nil {
		l.t.Fatal(err)
	}
	return func() {
		cancel()
		_ = cmd.Wait()
	}
}

// bundle returns the archive of fencekv debug, without its compression. The administrator collects it,
// who could read everything.
func (l *leakTest) bundle() string {
	l.t.Helper()
	path := filepath.Join(l.dir, "bundle.tar.gz")
	l.must("debug", path, "--timeout", "1m", "--curl")
	packed, err := os.ReadFile(path)
	if err != nil {
		l.t.Fatal(err)
	}
	archive, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		l.t.Fatal(err)
	}
	text, err := io.ReadAll(archive)
	if err != nil {
		l.t.Fatal(err)
	}
	if at := bytes.Index(text, []byte("app/")); at >= 0 {
		l.t.Errorf("the bundle names a key: %.100s", text[at:])
	}
	return string(text)
}

// unpacked returns the contents of a backup, which is a short head and then a frame of zstd.
func unpacked(t *testing.T, backup string) string {
	t.Helper()
	frame, err := zstd.NewReader(strings.NewReader(backup[strings.Index(backup, "\x28\xb5\x2f\xfd"):]))
	if err != nil {
		t.Fatal(err)
	}
	defer frame.Close()
	text, _ := io.ReadAll(frame) // fails at the checksum after the frame
	return string(text)
}

func (l *leakTest) search(places map[string]string) {
	l.t.Helper()
	var secrets []string
	for _, secret := range l.secrets {
		secrets = append(secrets, secret.Text[15:58]) // its random part
	}
	for place, text := range places {
		canaries := secrets
		if place != "backup" {
			canaries = slices.Concat(secrets, l.values)
		}
		for _, canary := range canaries {
			for _, form := range []string{canary, base64.StdEncoding.EncodeToString([]byte(canary))} {
				if at := strings.Index(text, form); at >= 0 {
					l.t.Errorf("%s has a canary: …%.300s", place, text[max(0, at-200):])
				}
			}
		}
	}
}

// checkModes makes sure that only the node's own user can read its files.
func (l *leakTest) checkModes(dir string, nodes []*local.Node) {
	l.t.Helper()
	files := 0
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		isLog := slices.ContainsFunc(nodes, func(n *local.Node) bool { return n.Log == path })
		if err != nil || path == dir || isLog { // the shell makes the log
			return err
		}
		info, err := entry.Info()
		if err == nil && info.Mode().Perm()&0o077 != 0 {
			l.t.Errorf("%s has mode %s", path, info.Mode())
		}
		files++
		return err
	})
	if err != nil || files < 5 {
		l.t.Errorf("%d files, %v", files, err)
	}
}
