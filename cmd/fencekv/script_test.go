package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/demo"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/kit/counterparts"
	"github.com/fencekv/fencekv/test/kit/proxy"
)

// patience limits every wait. It is generous, because the machine may be busy.
const patience = time.Minute

func TestMain(m *testing.M) {
	testscript.Main(m, map[string]func(){"fencekv": main, "fencekv-resident": residentProgram, "terminal": terminalProgram})
}

// TestScripts runs command lines as people type them. Each script has its own node.
func TestScripts(t *testing.T) {
	local.PassOnDefaultSignals()
	examples, err := filepath.Abs("../../examples")
	if err != nil {
		t.Fatal(err)
	}
	chooser := writeChooser(t)
	var sops string
	if chosen := counterparts.Chosen(t, "sops"); chosen != nil {
		sops = chosen.Main(t)
	}
	testscript.Run(t, testscript.Params{
		Dir: scriptsDir(t),
		Setup: func(env *testscript.Env) error {
			c, err := local.New(local.Options{
				Dir: env.WorkDir, Nodes: 1, Binary: cmp.Or(givenBinary(), "fencekv"), Flags: []string{"--raft-rtt", "2ms", "--small-numbers"},
			})
			if err != nil {
				return err
			}
			n := c.Nodes[0]
			n.SetFlag("--data", filepath.Join(env.WorkDir, "data"))
			env.Values["node"] = n
			g := newGuard(n.Endpoint())
			env.Values["guard"] = g
			env.Setenv("GUARD", g.URL)
			env.Defer(g.Close)
			env.Setenv("NODE", n.Endpoint())
			env.Setenv("HOST", n.Flag("--http"))
			env.Setenv(cli.EnvAddr, n.Endpoint())
			env.Setenv("EXAMPLES", examples)
			env.Setenv("SOPS", sops)
			env.Setenv("USER", "kim")
			failOnRaces(t, env)
			env.Defer(n.Kill)
			env.Defer(func() { killProcesses(env.WorkDir) })
			err = useGivenBinary(env, chooser)
			r := &resident{environ: slices.Clone(env.Vars)}
			env.Values["resident"] = r
			env.Defer(r.stop)
			return err
		},
		Condition: func(name string) (bool, error) {
			switch name {
			case "root":
				return os.Geteuid() == 0, nil
			case "default-node":
				return demo.DefaultNodeListens(), nil
			}
			return false, fmt.Errorf("unknown condition %q", name)
		},
		Cmds: map[string]func(ts *testscript.TestScript, neg bool, args []string){
			"node":    nodeScript,
			"guard":   guardScript,
			"exits":   exitsScript,
			"until":   untilScript,
			"metric":  metricScript,
			"read":    readScript,
			"windows": windowsScript,

			"despite-stalls": despiteStallsScript(t),
			"refusing-proxy": refusingProxyScript,
			"resident":       residentScript,
			"setenv":         setenvScript,
		},
	})
}

// killProcesses kills what a script has left running, also the children of children. testscript only
// interrupts the shells that it has started, and then waits until nobody has their output open. So a
// script that fails would hang. Each process has the script's directory in its environment.
func killProcesses(work string) {
	for found := true; found; {
		found = false
		files, _ := filepath.Glob("/proc/[0-9]*/environ") // none on other systems than Linux
		for _, file := range files {
			environ, _ := os.ReadFile(file) // fails if the process has ended
			pid, err := strconv.Atoi(filepath.Base(filepath.Dir(file)))
			if err == nil && bytes.Contains(environ, []byte("WORK="+work+"\x00")) {
				found = syscall.Kill(pid, syscall.SIGKILL) == nil || found
			}
		}
	}
}

// nodeScript is "node start [FLAG...]", which returns when the node is ready, or "node kill",
// "node pause" and "node resume".
func nodeScript(ts *testscript.TestScript, _ bool, args []string) {
	n := ts.Value("node").(*local.Node)
	switch args[0] {
	case "kill":
		n.Kill()
	case "pause":
		ts.Check(n.Signal(syscall.SIGSTOP))
	case "resume":
		ts.Check(n.Signal(syscall.SIGCONT))
	case "start":
		n.Args = append(n.Args, args[1:]...)
		ts.Check(n.Start())
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		if err := n.AwaitReady(ctx); err != nil {
			ts.Fatalf("%v\n%s", err, n.LogEnd())
		}
	default:
		ts.Fatalf("node %s?", args[0])
	}
}

// guard is a proxy in front of the node that asks for a credential, as a node with access control
// does.
type guard struct {
	*httptest.Server
	accepted atomic.Value // the credential, a string
}

func newGuard(node string) *guard {
	forward := proxy.WithoutLinks(proxy.HTTP(node))
	g := &guard{}
	g.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != fmt.Sprint("Bearer ", g.accepted.Load()) {
			refusal := wire.Problem{Code: wire.CodeUnauthenticated, Status: http.StatusUnauthorized, Detail: "who are you?", Outcome: wire.NotApplied}
			w.Header().Set(wire.HeaderNode, "guard")
			w.Header().Set("Content-Type", wire.TypeProblem)
			w.WriteHeader(refusal.Status)
			_ = json.NewEncoder(w).Encode(refusal) // the caller may be gone
			return
		}
		forward.ServeHTTP(w, r)
	}))
	return g
}

// guardScript is "guard CREDENTIAL". From then on the proxy at $GUARD accepts only this credential.
func guardScript(ts *testscript.TestScript, _ bool, args []string) {
	g := ts.Value("guard").(*guard)
	g.accepted.Store(args[0])
	g.CloseClientConnections()
}

// exitsScript is "exits CODE PROGRAM [ARG...]".
func exitsScript(ts *testscript.TestScript, _ bool, args []string) {
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	got := 0
	if err := ts.Exec(args[1], args[2:]...); err != nil {
		failed, ok := errors.AsType[*exec.ExitError](err)
		if !ok {
			ts.Fatalf("%v", err)
		}
		got = failed.ExitCode()
	}
	if got != want {
		ts.Fatalf("exit code %d, want %d", got, want)
	}
}

// untilScript is "until FILE TEXT". It waits until the file contains the text. An empty text
// stands for any contents.
func untilScript(ts *testscript.TestScript, _ bool, args []string) {
	awaitText(ts, args[0], args[1], func() ([]byte, error) { return os.ReadFile(ts.MkAbs(args[0])) })
}

// readScript is "read NAME FILE". It sets a variable to the line in the file.
func readScript(ts *testscript.TestScript, _ bool, args []string) {
	ts.Setenv(args[0], strings.TrimSpace(ts.ReadFile(args[1])))
}

// metricScript is "metric LINE". It waits until the node's metrics have that line.
func metricScript(ts *testscript.TestScript, _ bool, args []string) {
	awaitText(ts, "/metrics", "\n"+args[0]+"\n", func() ([]byte, error) {
		response, err := http.Get(ts.Getenv("NODE") + "/metrics")
		if err != nil {
			return nil, err
		}
		defer response.Body.Close()
		return io.ReadAll(response.Body)
	})
}

func awaitText(ts *testscript.TestScript, source, text string, read func() ([]byte, error)) {
	var content []byte
	for end := time.Now().Add(patience); time.Now().Before(end); {
		content, _ = read()
		if len(content) > 0 && strings.Contains(string(content), text) {
			return
		}
		time.Sleep(5 * time.Millisecond)
	}
	ts.Fatalf("%s never held %q; it holds %q", source, text, content)
}
