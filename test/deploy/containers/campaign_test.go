//go:build linux && campaign

package containers

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/internal/version"
	"github.com/fencekv/fencekv/test/compat"
	"github.com/fencekv/fencekv/test/deploy/machine"
	"github.com/fencekv/fencekv/test/kit/counterparts"
)

var builtGuest = flag.String("guest", "", "the directory of the guest, which TestRealKubelet passes to its isolated run")

// guestValues continue the page's values. "What is tested" on the page must name them.
const guestValues = "separateMachines: false\n"

// If this fails, the chart or the recipe for a service loses locks or requests under a real kubelet.
func TestRealKubelet(t *testing.T) {
	kubernetes := counterparts.Need(t, "kubernetes-1.34")
	if *builtGuest == "" {
		machine.Run(t, "qemu-system-x86_64", "--version")
		*builtGuest = buildGuest(t, kubernetes)
	}
	if !isolate(t, "-guest="+*builtGuest, "-test.timeout=90m", "-test.skip="+flag.Lookup("test.skip").Value.String()) {
		return
	}
	s := newGuestSite(t, kubernetes)
	if !s.step("install", guestSite.installLastRelease) {
		return
	}
	s.step("upgrade", guestSite.upgradeFromLastRelease)
	s.step("leader", guestSite.deleteLeader)
	s.step("replace", guestSite.replaceNode)
	s.step("majority", guestSite.keepMajority)
	s.step("recreate", guestSite.recreatePods)
	s.step("recipe", guestSite.followRecipe)
}

// A guestSite is a site whose kubelet is real.
type guestSite struct {
	site
	logs string // a directory that outlasts the test
}

func newGuestSite(t *testing.T, kubernetes *counterparts.Counterpart) guestSite {
	chart := newChart(t)
	s := guestSite{site{operator: newOperator(t, "kubernetes"), name: "fencekv", namespace: "fencekv"}, machine.Path(t, "bin/kubelet")}
	s.open("setup/kubernetes") // with its own ports
	check(t, os.RemoveAll(s.logs))
	check(t, os.MkdirAll(s.logs, 0o755))
	check(t, os.CopyFS(filepath.Join(s.dir, "../helm"), os.DirFS(chart.dir)))
	api := startGuest(t, kubernetes, *builtGuest, s.logs)
	s.run(fmt.Sprintf(`export KUBECONFIG=%q HOME=%q PATH=%q:%q:$PATH
		kubectl() { [[ $* != *port-forward* ]] || exec kubectl "$@"; timeout %.0f kubectl "$@"; }`,
		api.config(), t.TempDir(), filepath.Dir(chart.helm), kubernetes.Bin, guestTimeout.Seconds()))
	s.run(guestVolumes)
	s.run("kubectl wait node/guest --for create --timeout 1h; kubectl wait node/guest --for condition=Ready --timeout 1h")
	t.Log(s.run("kubectl get node/guest -o wide --no-headers"))
	return s
}

func (s guestSite) open(page string) {
	s.page = readFile(s.t, machine.Path(s.t, "docs/"+page+".md"))
}

// step runs a subtest in the same shell, and then saves the events and the logs of the pods.
func (s guestSite) step(name string, run func(guestSite)) bool {
	return s.t.Run(name, func(t *testing.T) {
		o := *s.operator
		o.t = t
		s.operator = &o
		defer s.run(fmt.Sprintf(`{
			kubectl get pods -A -o wide; kubectl events -A
			for namespace in fencekv shop; do kubectl -n $namespace logs -l '!none' --prefix --timestamps --tail 500; done
		} &>%q || true`, filepath.Join(s.logs, name+".log")))
		run(s)
	})
}

// connected runs commands after the page's "Connect". The forwarding ends with them.
func (s guestSite) connected(commands string) {
	s.t.Helper()
	s.run("trap 'kill $! || true' EXIT\n" + s.example("Connect", "sh") + commands)
}

func (s guestSite) installLastRelease() {
	s.follow("Make the Secrets")
	s.run("kubectl label namespace fencekv pod-security.kubernetes.io/enforce=restricted")
	s.setValues(guestValues)
	s.run(strings.Replace(s.example("Install", "sh"), "../helm", filepath.Join(*builtGuest, "old"), 1))
	s.connected("")
	s.checkNodes(compat.Last().Version)
}

func (s guestSite) upgradeFromLastRelease() {
	s.holdLocks()
	s.follow("Install")
	s.checkNodes(version.Number)
	s.connected("fencekv upgrade finalize --yes")
}

func (s guestSite) deleteLeader() {
	s.holdLocks()
	before := s.status(nodeAddresses...)
	s.run("kubectl -n fencekv delete pod/" + before.LeaderName)
	s.checkNodes(version.Number)
	after := s.status(nodeAddresses...)
	if after.Term == before.Term {
		s.t.Error("there was no election")
	}
	s.t.Logf("%s led in term %d, and %s leads in term %d", before.LeaderName, before.Term, after.LeaderName, after.Term)
}

func (s guestSite) replaceNode() {
	s.holdLocks()
	before := s.status(nodeAddresses[0]).ServerID
	s.connected(s.example("Replace a node", "sh"))
	s.checkNodes(version.Number)
	awaitGuest(s.t, "three voters", func() bool {
		return strings.Count(s.run("fencekv members ls -o json --addr "+serviceAddress), `"voter":true`) == 3
	})
	s.run("kubectl -n fencekv delete secret fencekv-join")
	if s.status(nodeAddresses[0]).ServerID == before {
		s.t.Error("fencekv-0 is still the old node")
	}
}

// keepMajority tries both protections of "If one pod is down". The cordon keeps that pod down.
func (s guestSite) keepMajority() {
	s.holdLocks()
	defer s.run("kubectl uncordon guest")
	s.run("kubectl cordon guest; kubectl -n fencekv delete pod/fencekv-0")
	s.awaitReadyPods(2)
	helm, _, _ := strings.Cut(s.example("Install", "sh"), "&&")
	s.refuse(helm+"--set settings.max-connections=5000", "the cluster would lose its majority. Not ready: fencekv-0.")

	s.run("kubectl -n fencekv rollout restart statefulset/fencekv")
	awaitGuest(s.t, "fencekv-2 to wait", func() bool {
		return strings.Contains(s.run("kubectl -n fencekv logs fencekv-2"), "this node keeps serving")
	})
	time.Sleep(time.Minute) // outlasts leases, cached names, and the grace period without stopWaitSeconds
	s.status(nodeAddresses[2])
	s.run("kubectl uncordon guest")
	s.awaitRollout()
	s.checkNodes(version.Number)
}

// recreatePods stops all pods while they run, so each could wait for the others.
func (s guestSite) recreatePods() {
	began := time.Now()
	s.follow("If all pods are down")
	if took := time.Since(began); took > 4*time.Minute {
		s.t.Errorf("the pods took %s to stop, so one has waited for stopWaitSeconds", took)
	}
	s.checkNodes(version.Number)
}

// checkNodes waits until all pods are ready. Each must run this release and have the data.
func (s guestSite) checkNodes(release string) {
	s.t.Helper()
	awaitGuest(s.t, "three ready pods", func() bool {
		return s.run("kubectl -n fencekv get pods -o jsonpath={..containerStatuses[0].ready}") == "true true true"
	})
	for _, address := range nodeAddresses {
		if build := s.status(address).Build; !strings.Contains(build, release) {
			s.t.Errorf("%s runs %s, want %s", address, build, release)
		}
		s.run("fencekv get app/greeting --stale --addr " + address)
	}
	s.checkNoRestarts("fencekv")
}

func (s guestSite) checkNoRestarts(namespace string) {
	s.t.Helper()
	if counts := s.run("kubectl -n " + namespace + " get pods -o jsonpath={..restartCount}"); counts != "0 0 0" {
		s.t.Errorf("the kubelet has restarted containers in %s: %s", namespace, counts)
	}
}
