//go:build linux

package system

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/kit/harness"
	balancers "github.com/fencekv/fencekv/test/kit/proxy/balancer"
)

// needPrograms skips the test unless the programs are installed, and returns the path of the first.
func needPrograms(t *testing.T, names ...string) (path string) {
	t.Helper()
	for i, name := range names {
		found, err := exec.LookPath(name)
		if err != nil {
			if found, err = exec.LookPath("/usr/sbin/" + name); err != nil {
				t.Skip(name + " is not installed")
			}
		}
		if i == 0 {
			path = found
		}
	}
	return path
}

// balancer is a running nginx or HAProxy.
type balancer struct {
	address string // has another host than the nodes, so that no client goes to the leader directly
	dir     string
}

// startBalancer runs a program with a configuration, in which LISTEN stands for its address and DIR for its
// directory. For nginx, it is the inside of the block http.
func startBalancer(t *testing.T, program, config string) balancer {
	t.Helper()
	needPrograms(t, program)
	// No listener of this process may have had the address. A child that is just being forked would keep
	// it open for a moment, and pass for the program.
	free, err := local.FreeAddresses(1)
	if err != nil {
		t.Fatal(err)
	}
	b := balancer{strings.Replace(free[0], "127.0.0.1:", "127.0.0.77:", 1), t.TempDir()}
	balancers.Start(t, program, config, b.address, b.dir)
	return b
}

// ourClients are the names that callWith takes.
var ourClients = []string{"go", "python", "javascript", "cli"}

// callWith lets one of our clients put or lock a key. It returns the token of a lock, the code of a refusal,
// or an outcome. wait is the timeout of a put, and url may be a list with commas.
func callWith(t *testing.T, name, url, action, key string, wait time.Duration) string {
	seconds := fmt.Sprint(wait.Seconds())
	switch name {
	case "go":
		return callWithGo(t, url, action, key, wait)
	case "python":
		return printedBy(t, "env", "PYTHONPATH=../../clients/python/src", "python3", "-B", "testdata/proxies/client.py", url, action, key, seconds)
	case "javascript":
		return printedBy(t, "node", "--no-warnings", "testdata/proxies/client.mjs", url, action, key, seconds)
	}
	args := []string{"put", key, "v", "--timeout", wait.String()}
	if action == "lock" {
		args = []string{"acquire", key, "--wait", wait.String(), "--timeout", "60s"}
	}
	text := printedBy(t, os.Getenv(harness.BinaryVariable), append(args, "--addr", url, "--output", "json")...)
	var printed struct {
		Token   uint64
		Code    wire.Code
		Outcome wire.Outcome
	}
	_ = json.Unmarshal([]byte(text), &printed)
	switch {
	case strings.HasPrefix(text, "fencekv: outcome unknown"):
		return string(wire.Unknown)
	case printed.Code != "":
		return string(printed.Code)
	case printed.Token != 0:
		return strconv.FormatUint(printed.Token, 10)
	}
	return cmp.Or(string(printed.Outcome), text)
}

func callWithGo(t *testing.T, url, action, key string, wait time.Duration) string {
	cfg := client.Config{Endpoints: strings.Split(url, ","), Timeout: harness.Patience, PlainHTTP: true}
	if action == "put" {
		cfg.Timeout = wait
	}
	c, err := client.New(cfg)
	if err != nil {
		return err.Error()
	}
	defer c.Close()
	switch action {
	case "put":
		_, err = c.Put(t.Context(), key, []byte("v"))
	case "lock":
		var lease *client.Lease
		if lease, err = c.Lock(t.Context(), key, client.LockOptions{Wait: wait}); err == nil {
			defer lease.Release(t.Context())
			return strconv.FormatUint(lease.Token(), 10)
		}
	}
	return verdictOf(err)
}

// verdictOf returns what callWith returns for an error of the Go client.
func verdictOf(err error) string {
	_, unknown := errors.AsType[*client.UnknownError](err)
	_, unavailable := errors.AsType[*client.UnavailableError](err)
	switch {
	case err == nil:
		return string(wire.Applied)
	case unknown:
		return string(wire.Unknown)
	case unavailable:
		return string(wire.NotApplied)
	case client.CodeOf(err) != "":
		return string(client.CodeOf(err))
	}
	return err.Error()
}

// printedBy returns what a program prints. Its callers learn from that whether it has failed.
func printedBy(t *testing.T, program string, args ...string) string {
	text, _ := exec.CommandContext(t.Context(), program, args...).CombinedOutput()
	return strings.TrimSpace(string(text))
}
