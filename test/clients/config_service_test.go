//go:build linux

package clients

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

const largeID = "4611686018427387905" // a float would round it

var fromNode = map[string]string{"Fencekv-Node": "n1", "Content-Type": "application/problem+json"}

// configService has the layers defaults/, web/ and the optional local/ under its own root. Its programs have
// only the rights that they need, share a cache, and reach the node through a gate.
type configService struct {
	t       *testing.T
	node    *harness.Node
	gate    *gate
	root    string
	cache   string
	env     []string
	program func(t *testing.T, env []string) *exec.Cmd
	started int
	stopped int // in an orderly way
}

func startConfigNode(t *testing.T) *harness.Node {
	node := harness.StartProtected(t, 1).Nodes[0]
	harness.Await(t, "cluster level 4", func() bool { return node.Status(t).Level >= 4 })
	return node
}

func newConfigService(t *testing.T, node *harness.Node) *configService {
	secret := wire.NewSecret()
	name := "app" + strings.ToLower(secret.ID)
	s := &configService{
		t: t, node: node, gate: newGate(t, []string{node.URL}), root: name + "/",
		cache: filepath.Join(t.TempDir(), "cache.json"),
	}
	grants := []wire.Grant{{Prefix: s.root, Rights: []string{"read"}}, {Prefix: s.root + "local/", Rights: []string{"read", "rollout"}}}
	harness.Decode[wire.AccessChanged](t, node.Send(t, "POST", wire.RouteAccess, nil, wire.AccessChange{
		Principals:  []wire.Principal{{Name: name, Grants: grants}},
		Credentials: []wire.Credential{{ID: secret.ID, Principal: name, Sum: secret.Sum[:]}},
	}))
	s.env = []string{
		"FENCEKV_ADDR=" + s.gate.proxies[0].URL, "FENCEKV_AUTH_TOKEN=" + secret.Text, "TIMEOUT_MS=30000", "RETRY_MS=0",
		"CACHE=" + s.cache, "ANY_CACHE=", "FORK=",
		fmt.Sprintf("LAYERS=%sdefaults/,%[1]sweb/,%[1]slocal/", s.root), "OPTIONAL=" + s.root + "local/",
	}
	s.put("defaults/db/id", largeID)
	s.put("defaults/mode", "default")
	s.put("web/mode", "good")
	return s
}

func (s *configService) put(key, value string) (revision uint64) {
	s.t.Helper()
	s.awaitRecord()
	return harness.Decode[wire.Written](s.t, s.node.Put(s.t, s.root+key, value, nil)).Revision
}

// awaitRecord waits until the leader knows the service, if a program has reported. A write before that may reach
// the program without a canary's mark.
func (s *configService) awaitRecord() {
	s.t.Helper()
	exists := func(folder string) bool {
		list := s.node.Send(s.t, "GET", wire.RouteKV+"?prefix="+wire.RolloutPrefix+s.root+"local/"+folder, nil, nil)
		return len(harness.Decode[wire.List](s.t, list).Keys) > 0
	}
	harness.Await(s.t, "the record of the service", func() bool { return !exists(wire.ConsumerInfix) || exists(wire.CanaryRecordInfix) })
}

// putAsPart writes the first part of a large change. Consumers then report "trying" first, as in a rollout.
func putAsPart(t *testing.T, node *harness.Node, prefix, name, value string) (revision uint64) {
	t.Helper()
	txn := fmt.Sprintf(`{"resource":%q,"ops":[{"op":"put","key":%q,"value":%q}]}`, prefix, prefix+name, value)
	header := harness.Header{wire.HeaderChangeID: "large", "Content-Type": wire.TypeJSON}
	return harness.Decode[wire.Committed](t, node.Send(t, "POST", wire.RouteTxn, header, txn)).Revision
}

// rollOut begins to set web/mode, with one canary.
func (s *configService) rollOut(mode string, flags ...string) func(code int, text string) {
	return s.run("mode: "+mode, append([]string{"apply", "-", s.root + "web/", "--rollout", "--stages", "1", "--bake", "0s"}, flags...)...)
}

func (s *configService) run(input string, args ...string) func(code int, text string) {
	return startCommand(s.t, s.node, input, args...)
}

func (s *configService) start(env ...string) *consumer {
	s.started++
	name := fmt.Sprint("program-", s.started)
	return startProgram(s.t, name, s.program(s.t, slices.Concat(s.env, []string{"NAME=" + name}, env)))
}

func (s *configService) startWith(mode string, env ...string) *consumer {
	s.t.Helper()
	p := s.start(env...)
	s.checks(p, mode, "accept")
	s.expect(p, "started", mode)
	return p
}

func (s *configService) prints(p *consumer, want string) {
	s.t.Helper()
	if got, _ := receive(s.t, p.name+" prints "+want, p.shown); !strings.HasPrefix(got, want) {
		s.t.Fatalf("%s has printed %q, want %q", p.name, got, want)
	}
}

func (s *configService) expect(p *consumer, event, mode string) {
	s.t.Helper()
	s.prints(p, event+" "+mode+" "+largeID)
}

func (s *configService) checks(p *consumer, mode, verdict string) {
	s.t.Helper()
	s.expect(p, "check", mode)
	p.says(s.t, verdict)
}

// refusesUntil refuses any number of checks of one mode, and returns when the check of the next one has begun.
func (s *configService) refusesUntil(p *consumer, mode, next string) {
	s.t.Helper()
	for {
		switch got, _ := receive(s.t, p.name+" checks "+next, p.shown); got {
		case "check " + next + " " + largeID:
			return
		case "check " + mode + " " + largeID:
			p.says(s.t, "no")
		default:
			s.t.Fatalf("%s has printed %q, want a check of %s or %s", p.name, got, mode, next)
		}
	}
}

func (s *configService) changes(p *consumer, mode string) {
	s.t.Helper()
	s.checks(p, mode, "accept")
	s.expect(p, "change", mode)
}

func (s *configService) fails(p *consumer, code wire.Code) {
	s.t.Helper()
	s.prints(p, fmt.Sprint("failed ", code))
	s.awaitEnd(p, false)
}

func (s *configService) stop(p *consumer, mode string) {
	s.t.Helper()
	hasReport := s.report(p) != nil
	s.check(p.cmd.Process.Signal(syscall.SIGTERM))
	s.expect(p, "stopped", mode)
	s.awaitEnd(p, hasReport)
}

// awaitEnd waits for the exit, and checks whether the program has deleted its report as one that has stopped.
func (s *configService) awaitEnd(p *consumer, orderly bool) {
	s.t.Helper()
	if line, open := receive(s.t, p.name+" exits", p.shown); open {
		s.t.Fatalf("%s has also printed %q", p.name, line)
	}
	if orderly {
		s.stopped++
	}
	s.checkFarewells(s.stopped)
}

// checkFarewells counts the reports of the service that the store has seen end in an orderly way.
func (s *configService) checkFarewells(want int) {
	s.t.Helper()
	history := s.node.Send(s.t, "GET", "/v1/history?leased=true&limit=1000&prefix="+wire.RolloutPrefix+s.root, nil, nil)
	if got := strings.Count(string(history.Body), wire.ConsumerStopped); got != want {
		s.t.Fatalf("%d consumers have ended in an orderly way, want %d:\n%s", got, want, history.Body)
	}
}

// report returns nil if the program has none.
func (s *configService) report(p *consumer) *wire.ConsumerReport {
	list := s.node.Send(s.t, "GET", wire.RouteKV+"?values=true&prefix="+wire.RolloutPrefix+s.root+"local/"+wire.ConsumerInfix, nil, nil)
	for _, key := range harness.Decode[wire.List](s.t, list).Keys {
		var r wire.ConsumerReport
		text, err := key.Bytes()
		s.check(err, json.Unmarshal(text, &r))
		if r.Name == p.name {
			return &r
		}
	}
	return nil
}

func (s *configService) awaitReport(p *consumer, state string, since uint64) (r *wire.ConsumerReport) {
	s.t.Helper()
	harness.Await(s.t, fmt.Sprintf("%s reports %s for revision %d", p.name, state, since), func() bool {
		r = s.report(p)
		return r != nil && r.State == state && r.Revision >= since
	})
	return r
}

func refusalOf(status int, code wire.Code) fault {
	body := fmt.Sprintf(`{"status":%d,"code":%q,"outcome":"not_applied","title":"No","detail":"No."}`, status, code)
	return fault{Do: "answer", Status: status, Header: fromNode, Body: body}
}

// refuseAll makes each request for the configuration suffer a fault.
func (s *configService) refuseAll(f fault) {
	f.Match, f.Times = "GET /v1/config", -1
	s.gate.setFaults([]fault{f})
}

// disturb ends the poll of a running program, and returns when that has suffered a fault twice.
func (s *configService) disturb(f fault) { s.disturbOften(f, 2) }

func (s *configService) disturbOften(f fault, times int) {
	before := len(s.gate.recorded())
	s.refuseAll(f)
	s.gate.cut()
	harness.Await(s.t, fmt.Sprint(times, " faults"), func() bool {
		return len(slices.DeleteFunc(s.gate.recorded()[before:], func(r request) bool { return r.Fault == "" })) >= times
	})
}

func (s *configService) readCache() string {
	text, err := os.ReadFile(s.cache)
	s.check(err)
	return string(text)
}

func (s *configService) check(errs ...error) {
	s.t.Helper()
	if err := errors.Join(errs...); err != nil {
		s.t.Fatal(err)
	}
}
