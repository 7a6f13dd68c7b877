//go:build linux

package containers

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/fencekv/fencekv/test/deploy/machine"
	"github.com/fencekv/fencekv/test/kit/counterparts"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/page"
)

// If this fails, Kubernetes refuses docs/how-to/kubernetes-service.md, or its service account can't read its keys.
// No pod runs here. TestDrainBehindHAProxy runs the container's command.
func TestKubernetesRecipe(t *testing.T) {
	kubernetes := counterparts.Chosen(t, "kubernetes")
	if kubernetes == nil {
		machine.Skip(t, "Kubernetes. make suite NAME=matrix runs this")
	}
	machine.NeedRoot(t)
	machine.NeedTools(t, "etcd", "ip", "unshare")
	if !isolate(t) {
		return
	}
	api, node, o := startControlPlane(t, kubernetes), harness.StartProtected(t, 1).Nodes[0], newOperator(t, "kubernetes")
	// A Deployment that breaks the standard gets only a warning. The node has no TLS, so any CA will do for kubectl.
	o.run(fmt.Sprintf(`cd %q; export KUBECONFIG=%q HOME=$PWD PATH=%q:$PATH FENCEKV_ADDR=%s FENCEKV_AUTH_TOKEN=%s FENCEKV_CACERT=%q
		kubectl() { command kubectl --warnings-as-errors "$@"; }
		fencekv() { env -u FENCEKV_CACERT fencekv "$@"; }
		kubectl create namespace shop
		kubectl label namespace shop pod-security.kubernetes.io/warn=restricted
		kubectl -n shop create serviceaccount bill
		fencekv put app/web/color blue`, o.dir, api.config(), kubernetes.Bin, node.URL, node.Secret, filepath.Join(api.dir, "ca.pem")))
	o.run(page.Code(readFile(t, machine.Path(t, "docs/setup/login.md")), "sh")[0])

	o.page = readFile(t, machine.Path(t, "docs/how-to/kubernetes-service.md"))
	check(t, os.WriteFile(filepath.Join(o.dir, "deployment.yaml"), []byte(o.example("Deploy", "yaml")), 0o600))
	o.follow("Deploy")

	color := o.run(`field() { kubectl -n shop get deployment web -o "jsonpath={..$1}"; }
		kubectl -n shop get configmap "$(field configMap.name)" >/dev/null
		kubectl -n shop create token "$(field serviceAccountName)" --audience "$(field audience)" >token
		unset FENCEKV_AUTH_TOKEN
		FENCEKV_LOGIN_TOKEN_FILE=token fencekv exec --prefix app/web/ -- printenv COLOR`)
	if color != "blue" {
		t.Errorf("the service gets the color %q", color)
	}
}
