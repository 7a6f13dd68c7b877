//go:build linux

package containers

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/deploy/machine"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, a pod that needs new values stays down for those who use kubectl or Argo CD.
func TestKubernetesCorrectsBrokenPod(t *testing.T) { correctBrokenPod(t, "kubectl apply") }

// The same for server-side apply, which has other rules for removing a field.
func TestKubernetesCorrectsBrokenPodServerSide(t *testing.T) {
	correctBrokenPod(t, "kubectl apply --server-side")
}

func correctBrokenPod(t *testing.T, apply string) {
	s := newSite(t, "fencekv", "fencekv")
	if s == nil {
		return
	}
	const release0100 = "0157e4b5"
	s.follow("Make the Secrets")
	s.run(fmt.Sprintf("git -C %q archive %s:deploy/kubernetes --prefix=old/ | tar x", machine.Path(t, "."), release0100))
	s.run(apply + " -f old")
	s.awaitRollout()
	s.follow("Connect")
	applyEdited := func(memory, edits string) {
		s.run(fmt.Sprintf("sed 's/memory: 2Gi/memory: %s/; %s' statefulset.yaml | %s -f -", memory, edits, apply))
	}

	s.writeDuring("a repair", func() {
		s.takeDown("fencekv-0")
		applyEdited("3Gi", "")
		s.awaitLog("fencekv-2", "this node keeps serving")
		s.expectMemoryAfterDeletion("fencekv-0", "3Gi")
	}, func() { s.expectRestarts(3, func() { s.kubelet.hold("") }) })

	s.writeDuring("a repair with OnDelete", func() {
		s.takeDown("fencekv-0")
		applyEdited("4Gi", "s/type: RollingUpdate/type: OnDelete/; /rollingUpdate:/d")
		s.expectMemoryAfterDeletion("fencekv-0", "4Gi")
		s.kubelet.hold("")
		s.awaitReadyPods(3)
	}, func() { s.expectRestarts(2, func() { applyEdited("4Gi", "") }) })

	// An operator who tries a change on the last pod has set a partition, and the next apply must keep it.
	s.run(`kubectl -n fencekv patch statefulset/fencekv -p '{"spec": {"updateStrategy": {"rollingUpdate": {"partition": 2}}}}'`)
	s.expectRestarts(1, func() { applyEdited("5Gi", "") })
}

// expectMemoryAfterDeletion deletes a pod, and checks the limit of its successor.
func (s *site) expectMemoryAfterDeletion(pod, want string) {
	s.t.Helper()
	kubectl := "kubectl -n " + s.namespace
	describe := func() (uid, memory string) {
		out := s.run(kubectl + " get pod/" + pod + " --ignore-not-found -o jsonpath='{.metadata.uid} {.spec.containers[0].resources.limits.memory}'")
		uid, memory, _ = strings.Cut(out, " ")
		return uid, memory
	}
	old, _ := describe()
	s.run(kubectl + " delete --wait=false pod/" + pod)
	var uid, got string
	harness.Await(s.t, "a new "+pod, func() bool {
		uid, got = describe()
		return uid != "" && uid != old
	})
	if got != want {
		s.t.Fatalf("%s has come back with a memory limit of %s, want %s", pod, got, want)
	}
}
