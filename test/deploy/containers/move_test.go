//go:build linux

package containers

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, the manifests store plain text by accident, or a cluster that is plain can't be upgraded.
func TestKubernetesPlainCluster(t *testing.T) {
	s := newSite(t, "fencekv", "fencekv")
	if s == nil {
		return
	}
	const missingKey = "the Secret fencekv-key is missing"
	s.run("cd deploy/kubernetes; kubectl create namespace fencekv; ./setup.sh | kubectl apply -f -; kubectl apply -f .")
	for i := range 3 {
		s.kubelet.awaitProblem(fmt.Sprint("fencekv-", i), missingKey)
	}
	s.run("kubectl -n fencekv delete statefulset/fencekv --cascade=foreground")

	s.unpack(release0110, "kubernetes")
	s.run("kubectl apply -f old")
	s.awaitRollout()
	s.follow("Connect")
	s.setValues("")
	s.refuse(s.example("Move to Helm", "sh"), "encryption.required: false")
	s.run("rm values.yaml")

	s.writeDuring("an upgrade without the overlay", func() {
		s.run("kubectl apply -f .")
		s.awaitReadyPods(2)
		harness.Await(t, "the stuck pod to name the overlay", func() bool {
			return strings.Contains(s.run("kubectl -n fencekv describe pod/fencekv-2 || true"), "deploy/kubernetes-plain")
		})
	}, func() { s.expectRestarts(3, func() { s.follow("A plain cluster") }) })
	s.run("fencekv get app/greeting")
}

// If this fails, an encrypted cluster can't move from the manifests to Helm, or is deleted on the way.
func TestKubernetesMovesToHelm(t *testing.T) {
	s := newSite(t, "fencekv", "fencekv")
	if s == nil {
		return
	}
	s.follow("Make the Secrets")
	s.unpack(release0110, "kubernetes")
	s.run("kubectl apply -f old")
	s.awaitRollout()
	s.follow("Connect")

	list := func() string {
		return s.run("kubectl -n fencekv get statefulsets,services,poddisruptionbudgets,configmaps -o name")
	}
	before := list()
	s.setValues("storage: {size: 20Gi}\n")
	for range 2 { // Helm takes the second try for an upgrade
		s.refuse(s.example("Move to Helm", "sh"), "Forbidden")
	}
	s.run("helm uninstall fencekv -n fencekv")
	if after := list(); after != before {
		t.Fatalf("helm uninstall after a failed move has left\n%s\nof\n%s", after, before)
	}

	s.setValues("")
	s.writeDuring("the move to Helm", func() { s.expectRestarts(3, func() { s.follow("Move to Helm") }) }, nil)
	s.checkEncrypted()
	s.expectRestarts(0, s.upgrade)
	s.run("helm uninstall fencekv -n fencekv")
	if left := list(); strings.Contains(left, "fencekv") {
		t.Errorf("helm uninstall has left\n%s", left)
	}
}

// If this fails, a move to Helm can't be repeated after a mistake, or can't change how the pods get their key.
func TestKubernetesRepeatsMove(t *testing.T) {
	s := newSiteWithoutPods(t)
	if s == nil {
		return
	}
	move := strings.TrimSpace(s.example("Move to Helm", "sh"))
	for manifests, required := range map[string]bool{"../kubernetes-plain": true, ".": false} {
		s.run("kubectl apply -k " + manifests)
		s.setValues(fmt.Sprintf("encryption: {required: %t}\n", required))
		s.refuse(move+" --set storage.size=20Gi", "Forbidden")
		s.run(move)
		s.upgrade()
		key := s.run(`kubectl -n fencekv get statefulset/fencekv -o 'jsonpath={..env[?(@.name=="FENCEKV_ENCRYPTION_KEY_FILE")]}'`)
		if strings.Contains(key, "/key/data.key") != required {
			t.Errorf("with encryption.required: %t, the pods have %s", required, key)
		}
		s.run("helm uninstall fencekv -n fencekv")
	}
}
