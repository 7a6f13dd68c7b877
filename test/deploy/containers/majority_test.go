//go:build linux

package containers

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, an upgrade ends the majority while a pod is down, or the chart blocks a repair.
func TestKubernetesKeepsMajority(t *testing.T) {
	s := newSite(t, "fencekv", "fencekv")
	if s == nil {
		return
	}
	const refusal = "would restart fencekv-2, and the cluster would lose its majority. Not ready: fencekv-0."
	helm, _, _ := strings.Cut(s.example("Install", "sh"), "&&")
	s.follow("Make the Secrets")
	s.unpack(release090, "helm")
	s.setValues("")
	s.run(strings.Replace(helm, "../helm", "./old", 1))
	s.awaitRollout()
	s.follow("Connect")

	s.writeDuring("a repair with new values", func() {
		s.takeDown("fencekv-0")
		s.refuse(helm, refusal)
		s.refuse(helm+"--reuse-values", refusal)
		s.follow("If one pod is down")
		s.refuse(helm, refusal)
		s.kubelet.hold("")
		s.awaitReadyPods(3)
	}, func() { s.expectRestarts(2, s.upgrade) })

	s.writeDuring("a mistake in the values", func() {
		s.run(helm + "--set adminSecret=mistake")
		s.kubelet.awaitProblem("fencekv-2", "the Secret mistake is missing")
		s.awaitReadyPods(2)
	}, func() { s.follow("Install") })

	// This time today's chart is installed, whose strategy has a field that OnDelete forbids.
	s.writeDuring("another repair", func() {
		s.takeDown("fencekv-0")
		s.setValues(laterSetting)
		s.follow("If one pod is down")
		s.kubelet.hold("")
		s.awaitReadyPods(3)
	}, func() { s.expectRestarts(2, s.upgrade) })

	s.writeDuring("a restart without Helm", func() {
		s.takeDown("fencekv-0")
		s.upgrade() // it changes no pod, like the upgrade of a parent chart
		s.run("kubectl -n fencekv rollout restart statefulset/fencekv")
		s.awaitLog("fencekv-2", "this node keeps serving")
		harness.Await(t, "the terminating pod to be published for DNS", func() bool {
			return s.run(`kubectl -n fencekv get endpointslices -l kubernetes.io/service-name=fencekv-peers \
				-o jsonpath='{..endpoints[?(@.hostname=="fencekv-2")].conditions}'`) == `{"ready":true,"serving":true,"terminating":true}`
		})
	}, func() { s.expectRestarts(3, func() { s.kubelet.hold("") }) })

	// These waits are far shorter than stopWaitSeconds. kubectl can't do the first one, because it may
	// take a pod's successor for the pod.
	old := map[string]*container{}
	for i := range 3 {
		pod := fmt.Sprint("fencekv-", i)
		old[pod] = s.kubelet.container(pod)
	}
	s.run("kubectl -n fencekv delete pods --all --wait=false")
	for pod, c := range old {
		harness.Await(t, "a new "+pod, func() bool { return s.kubelet.container(pod) != c })
	}
	s.awaitReadyPods(3)
	s.takeDown("fencekv-0")
	s.run("kubectl -n fencekv delete statefulset/fencekv --cascade=foreground --timeout 90s")
}

// takeDown deletes one of three ready pods, and keeps its successor from starting.
func (s *site) takeDown(pod string) {
	s.kubelet.hold(pod)
	s.run("kubectl -n " + s.namespace + " delete --wait=false pod/" + pod)
	s.awaitReadyPods(2)
}

func (s *site) awaitReadyPods(n int) {
	s.run(fmt.Sprintf("kubectl -n %s wait statefulset/%s --for jsonpath={.status.readyReplicas}=%d --timeout %s", s.namespace, s.name, n, harness.Patience))
}
