//go:build linux

package containers

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/deploy/machine"
	"github.com/fencekv/fencekv/test/kit/counterparts"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/page"
)

// laterSetting continues the page's values.
const laterSetting = "settings: {max-connections: 5000}\n"

// The commits of earlier releases.
const (
	release050  = "95d1fb93"
	release090  = "558b11ac"
	release0100 = "0157e4b5"
	release0110 = "8343d161"
)

// If this fails, docs/setup/kubernetes.md is wrong, or works only with the names that it shows.
func TestKubernetesPage(t *testing.T) {
	s := newSite(t, "kv", "staging")
	if s == nil {
		return
	}
	s.follow("Make the Secrets")
	s.run("kubectl label namespace staging pod-security.kubernetes.io/enforce=restricted")
	s.installAfterMistake()
	s.follow("Connect")
	s.checkStrangersRefused()
	s.checkEncrypted()
	s.checkFromPod()
	s.logIn()

	s.setValues(laterSetting)
	s.writeDuring("an upgrade", func() { s.expectRestarts(3, func() { s.follow("Install") }) }, nil)
	s.expectRestarts(0, func() { s.follow("Install") })
	if !slices.Contains(s.kubelet.container("kv-0").env, "FENCEKV_MAX_CONNECTIONS=5000") {
		t.Error("the new setting has not reached the node")
	}
	s.renew()

	s.loseVolume("kv-0")
	s.awaitLog("kv-0", "the cluster does not expect this node")
	s.writeDuring("a replacement", func() { s.follow("Replace a node") }, s.awaitVoters)
	s.run("kubectl -n staging delete secret kv-join")
	s.awaitRollout()
	s.addAndRemove()
	s.reinstall()
}

// If this fails, a cluster that was installed with the manifests of 0.5.0 loses its data or its
// majority, on the way to today's manifests, to Helm or to encryption.
func TestKubernetesUpgrade(t *testing.T) {
	s := newSite(t, "fencekv", "fencekv")
	if s == nil {
		return
	}
	s.unpack(release050, "kubernetes")
	s.run("kubectl create namespace fencekv; old/setup.sh | kubectl apply -f -; kubectl apply -f old")
	s.run("cd deploy/kubernetes; mv ../../old/secrets .")
	s.awaitRollout()
	s.follow("Connect")

	s.writeDuring("an upgrade", func() {
		s.run("./setup.sh --renew | kubectl apply -f -")
		s.expectRestarts(3, func() { s.follow("A plain cluster") })
	}, nil)

	s.setValues("encryption: {required: false}\n")
	s.writeDuring("the move to Helm", func() {
		s.expectRestarts(3, func() { s.follow("Move to Helm") })
	}, nil)

	_, makeKey, _ := strings.Cut(s.example("Make the Secrets", "sh"), "kubectl apply -f - &&")
	s.run(makeKey)
	for i := range 3 {
		pod := fmt.Sprint("fencekv-", i)
		s.run("export FENCEKV_ADDR=https://localhost:" + strings.Join(s.ports, ",https://localhost:"))
		s.run(strings.ReplaceAll(s.example("Replace a node", "sh"), "fencekv-0", pod))
		s.awaitVoters()
		s.run("kubectl -n fencekv delete secret fencekv-join")
		s.awaitRollout()
		s.kubelet.awaitNames()
	}
	s.setValues("")
	s.expectRestarts(3, func() { s.follow("Install") })
	s.checkEncrypted()
	s.run("fencekv get app/greeting")
}

// A site is a Kubernetes, and an operator whose page has the given names.
type site struct {
	*operator
	kubelet         *kubelet
	name, namespace string
}

// newSite returns nil if the test has already run in another process.
func newSite(t *testing.T, name, namespace string) *site {
	return newSiteWith(t, name, namespace, true)
}

func newSiteWith(t *testing.T, name, namespace string, runsPods bool) *site {
	kubernetes := counterparts.Chosen(t, "kubernetes")
	if kubernetes == nil {
		machine.Skip(t, "Kubernetes. make suite NAME=matrix runs this")
	}
	chart := newChart(t)
	machine.NeedRoot(t)
	machine.NeedTools(t, "etcd", "ip", "unshare", "nsenter", "git")
	if !isolate(t) {
		return nil
	}
	s := &site{operator: newOperator(t, "kubernetes"), name: name, namespace: namespace}
	for _, dir := range []string{"helm", "kubernetes-plain"} {
		check(t, os.CopyFS(filepath.Join(s.dir, "..", dir), os.DirFS(machine.Path(t, "deploy/"+dir))))
	}
	var api *controlPlane
	if runsPods {
		api = startControlPlane(t, kubernetes)
		s.kubelet = startKubelet(api, namespace)
		for i, port := range s.ports {
			s.kubelet.forward(port, fmt.Sprint(name, "-", (i+servingPod)%3))
		}
	} else {
		api = startAPIServer(t, kubernetes, "")
	}
	s.run(fmt.Sprintf(`export KUBECONFIG=%q HOME=%q PATH=%q:%q:$PATH
		kubectl() { [[ $* = *port-forward* ]] || timeout 300 kubectl "$@"; }`, api.config(), t.TempDir(), filepath.Dir(chart.helm), kubernetes.Bin))
	if !s.hasHelm4() {
		s.page = strings.ReplaceAll(s.page, " --server-side=false", "")
	}
	if name != "fencekv" {
		s.secretDir = filepath.Join(s.secretDir, name+"."+namespace)
		s.page = strings.NewReplacer(
			"-n fencekv", "-n "+namespace, "namespace fencekv", "namespace "+namespace,
			"--install fencekv", "--install "+name, "statefulset/fencekv", "statefulset/"+name, "fencekv-", name+"-",
			"./setup.sh", "./setup.sh --name "+name+" --namespace "+namespace, "secrets/", "secrets/"+name+"."+namespace+"/",
		).Replace(s.page)
	}
	return s
}

func (s *site) hasHelm4() bool { return strings.HasPrefix(s.run("helm version --short"), "v4") }

// unpack puts a directory of an earlier release's deploy into the directory old.
func (s *site) unpack(commit, dir string) {
	s.run(fmt.Sprintf("git -C %q archive %s:deploy/%s --prefix=old/ | tar x", machine.Path(s.t, "."), commit, dir))
}

// setValues writes the page's values, and more lines after them.
func (s *site) setValues(more string) {
	check(s.t, os.WriteFile(filepath.Join(s.dir, "values.yaml"), []byte(s.example("Install", "yaml")+more), 0o600))
}

func (s *site) upgrade() {
	helm, _, _ := strings.Cut(s.example("Install", "sh"), "&&")
	s.run(helm)
}

func (s *site) awaitRollout() {
	s.run("kubectl -n " + s.namespace + " rollout status statefulset/" + s.name)
}

func (s *site) awaitLog(pod, text string) {
	harness.Await(s.t, pod+" to log "+text, func() bool { return strings.Contains(s.kubelet.log(pod), text) })
}

// expectRestarts counts the pods that a change replaces. Each must stop cleanly, and keep its volume.
func (s *site) expectRestarts(want int, change func()) {
	s.t.Helper()
	before := map[string]*container{}
	for i := range 3 {
		pod := fmt.Sprint(s.name, "-", i)
		before[pod] = s.kubelet.container(pod)
	}
	change()
	s.awaitRollout()
	got := 0
	for pod, old := range before {
		now := s.kubelet.container(pod)
		if now == old {
			continue
		}
		got++
		<-old.exited
		if !old.cmd.ProcessState.Success() {
			s.t.Errorf("%s ended with %s", pod, old.cmd.ProcessState)
		}
		if now.data != old.data {
			s.t.Errorf("%s has another volume", pod)
		}
	}
	if got != want {
		s.t.Errorf("%d pods have restarted, want %d", got, want)
	}
}

// installAfterMistake begins with values that keep all pods down.
func (s *site) installAfterMistake() {
	s.setValues("adminSecret: mistake\n")
	s.upgrade()
	for i := range 3 {
		s.kubelet.awaitProblem(fmt.Sprint("kv-", i), "the Secret mistake is missing")
	}
	s.setValues("")
	s.upgrade()
	s.awaitLog("kv-2", "kv-0")
	s.refuse("kubectl -n staging rollout status statefulset/kv --timeout 5s", "timed out")
	if s.kubelet.container("kv-0") != nil || s.kubelet.container("kv-1") != nil {
		s.t.Error("Kubernetes has mended the pods by itself, so the page needs no step for that")
	}
	claims := "kubectl -n staging get pvc -o jsonpath={..uid}"
	before := s.run(claims)
	s.follow("If all pods are down")
	s.awaitRollout()
	if after := s.run(claims); after != before {
		s.t.Errorf("the claims were %s, and are %s", before, after)
	}
}

func (s *site) checkFromPod() {
	const admin = " --auth-token-file /admin/admin.secret"
	for _, host := range []string{"kv", "kv.staging", "kv.staging.svc", "kv.staging.svc.cluster.local"} {
		_, err := machine.Output(s.kubelet.command("kv-1", "get app/greeting --addr https://"+host+":8700"+admin))
		check(s.t, err)
	}
	// A busy machine may cause warnings, so the exit code does not count.
	report, _ := machine.Output(s.kubelet.command("kv-1", "doctor"+admin))
	if !strings.Contains(report, "pass  protection") {
		s.t.Errorf("the doctor in a pod can't confirm that all nodes are protected:\n%s", report)
	}
}

// logIn follows docs/setup/login.md with tokens that the API server has signed.
func (s *site) logIn() {
	s.run("kubectl create namespace shop; kubectl -n shop create serviceaccount bill; kubectl -n shop create serviceaccount other")
	guide := page.Section(readFile(s.t, machine.Path(s.t, "docs/setup/login.md")), "A Kubernetes service account")
	s.run(page.Code(guide, "sh")[0])
	const asPod = "env -u FENCEKV_AUTH_TOKEN FENCEKV_LOGIN_TOKEN_FILE=token fencekv "
	if who := s.run(asPod + "access whoami -o json"); !strings.Contains(who, `"bill"`) {
		s.t.Errorf("the token of bill logs in as %s", who)
	}
	s.run(asPod + "put app/bill/greeting again")
	s.refuse(asPod+"put app/greeting mine", "forbidden")
	s.refuse("kubectl -n shop create token other --audience fencekv >token; "+asPod+"access whoami", "system:serviceaccount:shop:other")
	s.refuse("kubectl -n shop create token bill >token; "+asPod+"access whoami", "audience")
}

// renew also tries a fresh checkout, in a shell that ignores the producer's failure in a pipe.
func (s *site) renew() {
	const secrets = "kubectl -n staging get secrets kv-tls kv-admin -o jsonpath={..data}"
	before := s.run(secrets)
	s.run("mv secrets elsewhere")
	s.refuse("set +o pipefail\n"+s.example("Renew the certificate", "sh"), "There is no CA")
	s.run("test ! -e secrets; mv elsewhere secrets")
	s.follow("Renew the certificate")
	if s.run(secrets) != before {
		s.t.Error("a renewal that was not due has changed the Secrets")
	}
}

func (s *site) loseVolume(pod string) {
	c := s.kubelet.container(pod)
	check(s.t, os.Rename(c.data, c.data+".lost"))
	check(s.t, c.cmd.Process.Kill())
	<-c.exited
}

func (s *site) addAndRemove() {
	voters := func() int { return strings.Count(s.run("fencekv members ls -o json"), `"voter":true`) }
	s.setValues(laterSetting + "replicas: 4\n")
	s.upgrade()
	s.awaitLog("kv-3", "the cluster does not expect this node")
	if got := voters(); got != 3 {
		s.t.Errorf("replicas alone has made %d voters", got)
	}
	s.expectRestarts(0, func() {
		s.run(`fencekv access join-secret kv-3 join.secret
			kubectl -n staging create secret generic kv-join --from-file=FENCEKV_JOIN_SECRET=join.secret`)
	})
	harness.Await(s.t, "four voters", func() bool { return voters() == 4 })
	s.run("kubectl -n staging delete secret kv-join; fencekv members remove kv-3 --yes")
	s.setValues(laterSetting)
	s.expectRestarts(0, s.upgrade)
	s.run("kubectl -n staging delete pvc/data-kv-3")
	s.awaitVoters()
}

// reinstall loses two volumes, and restores what the last node has.
func (s *site) reinstall() {
	s.follow("Back up")
	s.run("fencekv put app/password last-written; fencekv get app/password; rm store.fksnap.age")
	s.loseVolume("kv-0")
	s.loseVolume("kv-2")
	s.run(strings.TrimSpace(page.Code(page.Section(s.page, "Back up"), "sh")[1]) + " --stale")

	steps := page.Code(page.Section(s.page, "If two volumes are lost"), "sh")
	again, makeKey, _ := strings.Cut(steps[0], "kubectl apply -f - &&")
	s.run(again + "kubectl apply -f -")
	s.upgrade()
	s.kubelet.awaitProblem("kv-0", "the Secret kv-key is missing") // and no plain volume
	s.run(makeKey)
	s.follow("Install")
	s.follow("Connect")
	s.run(steps[1])
	s.checkEncrypted()
	if got := s.run("fencekv get app/password"); got != "last-written" {
		s.t.Errorf("after the restore, the password is %q", got)
	}
}
