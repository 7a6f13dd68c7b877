//go:build linux

package clients

import (
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// life is one program's life. Each row continues where the one before has ended.
var life = []struct {
	name string
	run  func(*lifeStory)
}{
	{"start after fsGroup has changed the cache", (*lifeStory).startsWithSharedCache},
	{"fork", (*lifeStory).outlivesChild},
	{"reload", (*lifeStory).reloads},
	{"outage", (*lifeStory).catchesUp},
	{"stop", (*lifeStory).stops},
	{"start without the right rollout", (*lifeStory).saysThatItIsUnseen},
	{"start during an outage", (*lifeStory).startsFromCache},
	{"refuse production's cache", (*lifeStory).refusesForeignCache},
	{"accept production's cache on request", (*lifeStory).acceptsForeignCache},
	{"replace production's cache", (*lifeStory).replacesForeignCache},
}

// If this fails, an event of ordinary life has different results in the clients, the starter and exec.
// TestConfig has the cases that only clients have.
func TestLife(t *testing.T) {
	t.Parallel()
	production := startConfigNode(t)
	local := harness.Start(t, 1).Nodes[0]
	harness.Await(t, "cluster level 4", func() bool { return local.Status(t).Level >= 4 })
	columns := map[string]func(*lifeStory){"exec": (*lifeStory).useExec, "starter": (*lifeStory).useStarter}
	for name, program := range configPrograms {
		columns[name] = func(s *lifeStory) { s.program = program }
	}
	delete(columns, "asyncio") // it wraps Python's follower
	for name, chooseProgram := range columns {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := &lifeStory{configService: newConfigService(t, production), local: local, isAlwaysStrict: name == "Go"}
			chooseProgram(s)
			for _, row := range life {
				t.Log(row.name)
				row.run(s)
			}
			if name == "starter" {
				outlastsBlockedLog(s, production)
			}
		})
	}
}

type lifeStory struct {
	*configService
	local          *harness.Node // has none of the service's keys
	isExec         bool
	isAlwaysStrict bool
	stopCode       int // the exit code after SIGTERM
	p              *consumer
}

func (s *lifeStory) useExec() {
	s.program = execProgram
	s.isExec = true
}

func (s *lifeStory) startsWithSharedCache() {
	s.put("local/zone", "a") // exec has no optional layers
	s.check(os.WriteFile(s.cache, []byte("{}"), 0o600), os.Chmod(s.cache, 0o660))
	s.p = s.startWith("good", "FORK=1")
	s.awaitCache("good")
}

// The child has ended before the program printed "started".
func (s *lifeStory) outlivesChild() {
	s.awaitReport(s.p, wire.ConsumerHealthy, 0)
	s.checkFarewells(0)
}

func (s *lifeStory) reloads() {
	revision := s.put("web/mode", "next")
	s.switches("good", "next")
	s.awaitReport(s.p, wire.ConsumerHealthy, revision)
}

func (s *lifeStory) catchesUp() {
	s.gate.setFaults([]fault{{Match: "GET /v1/", Do: "lose-request", Times: -1}})
	s.gate.cut()
	harness.Await(s.t, "a lost request", func() bool {
		return slices.ContainsFunc(s.gate.recorded(), func(r request) bool { return r.Fault != "" })
	})
	revision := s.put("web/mode", "production")
	s.gate.setFaults(nil)
	s.switches("next", "production")
	s.awaitReport(s.p, wire.ConsumerHealthy, revision)
}

func (s *lifeStory) stops() {
	s.awaitCache("production")
	s.terminate("production")
	harness.Await(s.t, "the report ends", func() bool { return s.report(s.p) == nil })
	s.hasLogged("is not fit for an outage")
	if !s.isExec { // exec narrows any mode, and only minds the contents
		s.hasLogged("fsGroupChangePolicy: OnRootMismatch")
	}
}

func (s *lifeStory) saysThatItIsUnseen() {
	secret := wire.NewSecret()
	name := "reader" + strings.ToLower(secret.ID)
	harness.Decode[wire.AccessChanged](s.t, s.node.Send(s.t, "POST", wire.RouteAccess, nil, wire.AccessChange{
		Principals:  []wire.Principal{{Name: name, Grants: []wire.Grant{{Prefix: s.root, Rights: []string{"read"}}}}},
		Credentials: []wire.Credential{{ID: secret.ID, Principal: name, Sum: secret.Sum[:]}},
	}))
	s.p = s.startWith("production", "FENCEKV_AUTH_TOKEN="+secret.Text)
	harness.Await(s.t, "the name of the missing right", func() bool {
		return strings.Contains(fmt.Sprint(s.p.cmd.Stderr), "needs the right rollout")
	})
	s.terminate("production")
	s.hasLogged("so they won't notice if it refuses a change")
}

func (s *lifeStory) startsFromCache() {
	s.gate.setFaults([]fault{{Match: "GET /v1/", Do: "lose-request", Times: -1}})
	s.p = s.startWith("production", "TIMEOUT_MS=300")
	s.terminate("production")
}

func (s *lifeStory) refusesForeignCache() {
	s.node = s.local
	s.env = append(s.env, "FENCEKV_ADDR="+s.local.URL, "FENCEKV_AUTH_TOKEN=")
	s.p = s.start()
	if s.isExec {
		s.awaitExit(125)
	} else {
		s.prints(s.p, fmt.Sprint("failed ", wire.CodeKeyNotFound))
		s.awaitExit(1)
	}
	s.hasNamedBothClusters()
}

func (s *lifeStory) acceptsForeignCache() {
	if s.isAlwaysStrict {
		return
	}
	before := s.readCache()
	s.p = s.startWith("production", "ANY_CACHE=1")
	harness.Await(s.t, "a report", func() bool { return s.report(s.p) != nil })
	s.terminate("production")
	if after := s.readCache(); after != before {
		s.t.Errorf("the cache has changed from %s to %s", before, after)
	}
}

func (s *lifeStory) replacesForeignCache() {
	s.put("defaults/db/id", largeID)
	s.put("local/zone", "a")
	s.put("web/mode", "laptop")
	s.p = s.startWith("laptop")
	s.awaitReport(s.p, wire.ConsumerHealthy, 0)
	s.awaitCache("laptop")
	s.terminate("laptop")
	s.hasNamedBothClusters()
	s.hasLogged("program can't start from it")
	if cache := s.readCache(); !strings.Contains(cache, `["`+s.local.URL+`"]`) {
		s.t.Errorf("the cache doesn't name its new endpoint: %s", cache)
	}
}

func (s *lifeStory) switches(from, to string) {
	s.t.Helper()
	if !s.isExec {
		s.changes(s.p, to)
		return
	}
	s.expect(s.p, "stopped", from)
	s.checks(s.p, to, "accept")
	s.expect(s.p, "started", to)
}

// terminate doesn't check the farewell, because a program waits only three seconds to deliver that.
func (s *lifeStory) terminate(mode string) {
	s.t.Helper()
	s.check(s.p.cmd.Process.Signal(syscall.SIGTERM))
	s.expect(s.p, "stopped", mode)
	s.awaitExit(s.stopCode)
}

func (s *lifeStory) awaitExit(want int) {
	s.t.Helper()
	if line, open := receive(s.t, s.p.name+" exits", s.p.shown); open {
		s.t.Fatalf("%s has also printed %q", s.p.name, line)
	}
	if err := s.p.cmd.Wait(); s.p.cmd.ProcessState.ExitCode() != want {
		s.t.Fatalf("%s has ended with the error %v, want the code %d", s.p.name, err, want)
	}
}

func (s *lifeStory) awaitCache(mode string) {
	s.t.Helper()
	harness.Await(s.t, "the cache has "+mode, func() bool { return strings.Contains(s.readCache(), `"`+mode+`"`) })
}

func (s *lifeStory) hasNamedBothClusters() {
	s.t.Helper()
	s.hasLogged("written for " + s.gate.proxies[0].URL + ", but this program uses " + s.local.URL)
}

// hasLogged is for a program that has exited.
func (s *lifeStory) hasLogged(text string) {
	s.t.Helper()
	if !strings.Contains(fmt.Sprint(s.p.cmd.Stderr), text) {
		s.t.Errorf("%s has not logged %q", s.p.name, text)
	}
}

// With this argument, the test binary is the command that exec runs.
const asExecCommand = "print-config"

func init() {
	if len(os.Args) == 2 && os.Args[1] == asExecCommand {
		runExecCommand()
		os.Exit(0)
	}
}

// execProgram is like one of configPrograms, but a change stops and starts it, and a failure prints nothing.
func execProgram(t *testing.T, env []string) *exec.Cmd {
	const prefixes = `for layer in $(echo "$LAYERS" | tr , ' '); do set -- "$@" --prefix "$layer"; done`
	const run = `exec "$0" exec --watch --wait 0s --healthy-after 1ms --kill-after 1h --name "$NAME" \
		--cache "$CACHE" ${ANY_CACHE:+--strict-cache=false} --timeout "$TIMEOUT_MS"ms "$@" -- "$COMMAND" ` + asExecCommand
	cmd := process(t, "sh", "-c", prefixes+"\n"+run, os.Getenv(harness.BinaryVariable))
	cmd.Env = slices.Concat(withoutSettings(), env, []string{"COMMAND=" + os.Args[0]})
	return cmd
}

func runExecCommand() {
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	values := os.Getenv("MODE") + " " + os.Getenv("DB_ID")
	fmt.Println("check", values)
	_, _ = fmt.Scanln(new(string)) // TestLife accepts everything
	runChild()
	fmt.Println("started", values)
	<-stop
	fmt.Println("stopped", values)
}
