//go:build linux

package containers

import (
	"fmt"
	"strings"
	"testing"
)

// newSiteWithoutPods has only an API server, with the namespace and the page's values.
func newSiteWithoutPods(t *testing.T) *site {
	s := newSiteWith(t, "fencekv", "fencekv", false)
	if s != nil {
		s.run("cd deploy/kubernetes; kubectl create namespace fencekv")
		s.setValues("")
	}
	return s
}

const helmUpgrade = "helm upgrade --install fencekv ../helm -n fencekv -f values.yaml "

// If this fails, a broken pod can't get new values, or an update ignores the operator's partition.
func TestKubernetesSwitchesStrategy(t *testing.T) {
	s := newSiteWithoutPods(t)
	if s == nil {
		return
	}
	const (
		rolling  = `{"rollingUpdate":{"partition":0},"type":"RollingUpdate"}`
		staged   = `{"rollingUpdate":{"partition":2},"type":"RollingUpdate"}`
		onDelete = `{"type":"OnDelete"}`
		patch    = `kubectl -n fencekv patch statefulset/fencekv -p '{"spec": {"updateStrategy": %s}}'`
	)
	s.unpack(release0110, "helm")
	repair, _, _ := strings.Cut(s.example("If one pod is down", "sh"), "&&")
	oldChart := strings.Replace(helmUpgrade, "../helm", "./old", 1)
	move := strings.TrimSpace(s.example("Move to Helm", "sh"))

	type step struct{ command, want string }
	stories := [][]step{
		{{oldChart, rolling}, {helmUpgrade, rolling}, {"helm rollback fencekv -n fencekv", rolling}},
		{{helmUpgrade, rolling}, {helmUpgrade + "--set updateStrategy=OnDelete", onDelete}, {helmUpgrade, rolling}, {helmUpgrade, rolling}},
		{{helmUpgrade, rolling}, {fmt.Sprintf(patch, staged), staged}, {helmUpgrade, staged}, {repair, onDelete}, {helmUpgrade, rolling}},
		{{"kubectl apply -k .", rolling}, {move + " --set updateStrategy=OnDelete", onDelete}, {helmUpgrade, rolling}},
		{{"kubectl apply -k .", rolling}, {s.example("Without Helm", "sh"), onDelete}, {move, rolling}},
	}
	if s.hasHelm4() {
		for _, first := range []string{oldChart, helmUpgrade} {
			stories = append(stories, []step{
				{first + "--server-side=false", rolling},
				{helmUpgrade + "--server-side=true", rolling},
				{helmUpgrade + "--set updateStrategy=OnDelete", onDelete},
			})
		}
	}
	for i, story := range stories {
		for _, step := range story {
			_, err := s.try(step.command)
			got := s.run("kubectl -n fencekv get statefulset/fencekv -o jsonpath='{.spec.updateStrategy}'")
			if err != nil || got != step.want {
				t.Errorf("story %d: %s\ngives %s, want %s: %v", i, step.command, got, step.want, err)
				break
			}
		}
		s.run("helm uninstall fencekv -n fencekv; kubectl delete --ignore-not-found -k .")
	}
}

// If this fails, an upgrade replaces a cluster by an empty one or ends its majority, or a sound one is refused.
func TestKubernetesGuardsCluster(t *testing.T) {
	s := newSiteWithoutPods(t)
	if s == nil {
		return
	}
	s.run(helmUpgrade + "--set replicas=7")
	s.refuse(helmUpgrade+"--set name=store", "set name to fencekv")
	s.run(`kubectl -n fencekv patch statefulset/fencekv --subresource status -p '{"status": {"replicas": 7, "readyReplicas": 7}}'`)
	s.refuse(helmUpgrade+"--set replicas=3", "members remove")
	s.run(helmUpgrade + "--set replicas=6")
	s.run("kubectl -n fencekv delete statefulset/fencekv; " + helmUpgrade + "--set name=store")

	// An application has had the chart of 0.11.0 without a name. Later it adds a second store.
	s.unpack(release0110, "helm")
	s.run(`mkdir -p shop/charts; cp -r old shop/charts/fencekv
		echo '{apiVersion: v2, name: shop, version: 1.0.0, dependencies: [{name: fencekv, version: "*"},
			{name: fencekv, version: "*", alias: second, condition: second.enabled}]}' >shop/Chart.yaml
		echo '{fencekv: {image: {repository: a}}, second: {image: {repository: a}, name: second, enabled: false}}' >shop/values.yaml`)
	const (
		shop = "helm upgrade --install shop ./shop -n fencekv "
		uid  = "kubectl -n fencekv get statefulset/shop -o jsonpath={.metadata.uid}"
	)
	s.run(shop)
	before := s.run(uid)
	s.run("rm -r shop/charts/fencekv; cp -r ../helm shop/charts/fencekv")
	s.refuse(shop, "set name to shop")
	s.refuse(shop+"--set fencekv.name=other", "set name to shop")
	s.run(shop + "--set fencekv.name=shop")
	s.run(shop + "--set fencekv.name=shop --set second.enabled=true")
	s.refuse(shop+"--set fencekv.name=shop --set second.enabled=true --set second.name=third", "set name to second")
	if s.run(uid) != before {
		t.Error("the subchart has a new StatefulSet")
	}
}

// If this fails, a setup in a fresh checkout gives a running cluster a CA that all its clients refuse.
func TestKubernetesKeepsItsCA(t *testing.T) {
	s := newSiteWithoutPods(t)
	if s == nil {
		return
	}
	const (
		setup = "./setup.sh | kubectl apply -f -"
		ca    = `kubectl -n fencekv get secret/fencekv-tls -o 'jsonpath={.data.ca\.crt}'`
	)
	s.run(setup + "; " + setup + "; rm -r secrets")
	before := s.run(ca)
	s.refuse(setup, "--new-ca")
	s.run("test ! -e secrets; ./setup.sh --name other >/dev/null")
	if s.run(ca) != before {
		t.Error("the cluster has a new CA")
	}
	s.run("./setup.sh --new-ca | kubectl apply -f -")
	if s.run(ca) == before {
		t.Error("--new-ca has kept the old CA")
	}
}
