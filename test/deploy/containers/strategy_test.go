//go:build linux

package containers

import (
	"fmt"
	"strings"
	"testing"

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
	s.follow("Make the Secrets")
	s.unpack(release0100, "kubernetes")
	s.run(apply + " -f old")
	s.awaitRollout()
	s.follow("Connect")
	applyEdited := func(memory string) {
		s.run(fmt.Sprintf("sed 's/memory: 2Gi/memory: %s/' statefulset.yaml | %s -f -", memory, apply))
	}

	s.writeDuring("a repair", func() {
		s.takeDown("fencekv-0")
		applyEdited("3Gi")
		s.awaitLog("fencekv-2", "this node keeps serving")
		s.expectMemoryAfterDeletion("fencekv-0", "3Gi")
	}, func() { s.expectRestarts(3, func() { s.kubelet.hold("") }) })

	const backToRollingUpdate = `kubectl -n fencekv patch statefulset/fencekv -p '{"spec": {"updateStrategy": null}}'`
	s.writeDuring("a repair with OnDelete", func() {
		s.takeDown("fencekv-0")
		s.follow("Without Helm")
		applyEdited("4Gi")
		s.expectMemoryAfterDeletion("fencekv-0", "4Gi")
		s.kubelet.hold("")
		s.awaitReadyPods(3)
	}, func() { s.expectRestarts(2, func() { s.run(backToRollingUpdate) }) })

	// An operator who tries a change on the last pod has set a partition, and the next apply must keep it.
	s.run(`kubectl -n fencekv patch statefulset/fencekv -p '{"spec": {"updateStrategy": {"rollingUpdate": {"partition": 2}}}}'`)
	s.expectRestarts(1, func() { applyEdited("5Gi") })
}

// If this fails, an overlay that was written for 0.10.0 can't be applied any more.
func TestKubernetesTakesOverlays(t *testing.T) {
	s := newSite(t, "fencekv", "fencekv")
	if s == nil {
		return
	}
	s.follow("Make the Secrets")
	s.unpack(release0100, "kubernetes")
	s.run("mkdir overlay")
	for _, patch := range []string{
		`{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: fencekv}, spec: {updateStrategy: {type: OnDelete}}}`,
		`- {op: replace, path: /spec/updateStrategy/type, value: OnDelete}`,
	} {
		s.run(fmt.Sprintf(`echo '{resources: [statefulset.yaml], replicas: [{name: fencekv, count: 0}],
			patches: [{target: {kind: StatefulSet}, patch: "%s"}]}' >overlay/kustomization.yaml`, patch))
		for _, apply := range []string{"kubectl apply", "kubectl apply --server-side"} {
			for _, bases := range [][]string{{".", "."}, {"old", "."}} {
				for _, base := range bases {
					s.run("cp " + base + "/statefulset.yaml overlay && " + apply + " -k overlay")
				}
				got := s.run("kubectl -n fencekv get statefulset/fencekv -o jsonpath='{.spec.updateStrategy}'")
				if got != `{"type":"OnDelete"}` {
					t.Errorf("%s of %s over %q gives %s", apply, patch, bases, got)
				}
				s.run("kubectl -n fencekv delete statefulset/fencekv")
			}
		}
	}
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
