//go:build linux

package containers

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	core "k8s.io/api/core/v1"

	"github.com/fencekv/fencekv/test/deploy/machine"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, the pods of the StatefulSet form no cluster, or docs/setup/kubernetes.md is wrong.
func TestPods(t *testing.T) {
	p := newPods(t)

	// The first pod must stay alive while the names of the others don't resolve yet.
	p.start(0)
	if p.probe(0, p.node.ReadinessProbe) {
		t.Error("a pod is ready without the others")
	}
	p.start(1)
	p.start(2)
	p.follow("Connect")
	p.follow("Back up")
	for i := range 3 {
		p.awaitReady(i)
	}
	p.checkStrangersRefused()
	for _, name := range p.serviceNames() {
		machine.Docker(t, "exec", "-e", "FENCEKV_AUTH_TOKEN="+p.adminSecret(), p.container(0),
			"fencekv", "get", "app/greeting", "--addr", "https://"+name+":8700")
	}
	// A busy machine may cause warnings, so the exit code does not count.
	report, _ := machine.Try("docker", "exec", p.container(1), "fencekv", "doctor", "--auth-token-file", "/admin/admin.secret")
	if !strings.Contains(report, "pass  protection") {
		t.Errorf("the doctor in a pod can't confirm that all nodes are protected:\n%s", report)
	}
	for host, want := range map[string]int{p.addresses[0]: http.StatusOK, "rogue.example": http.StatusMisdirectedRequest} {
		if got := p.get("https://"+p.addresses[0]+":8700/metrics", host, p.adminSecret()); got != want {
			t.Errorf("metrics under the name %s: status %d, want %d", host, got, want)
		}
	}

	p.stop(0)
	check(t, os.RemoveAll(p.volume(0, "data")))
	p.create(0)
	harness.Await(t, "the refusal of a pod without its data", func() bool {
		return strings.Contains(p.log(0), "the cluster does not expect this node")
	})
	p.writeDuring("a replacement", p.replaceFirst, p.awaitVoters)

	p.writeDuring("a rolling restart with the join secret", p.restartAll, nil)
	delete(p.secrets, "fencekv-join")
	p.writeDuring("a rolling restart", p.restartAll, nil)
	p.checkEncrypted()
}

// pods runs the pods of the StatefulSet in Docker, as a kubelet would.
type pods struct {
	*operator
	*manifests
	spec core.PodSpec
	node core.Container

	name      string // of the image and the network
	volumes   string // directory
	addresses [3]string
	created   int // each new pod gets another address
}

// subnet is part of the range that RFC 2544 reserves for tests.
const subnet = "198.19.87."

// servingPod gets the traffic of the service and of kubectl port-forward.
const servingPod = 1

func newPods(t *testing.T) *pods {
	machine.NeedTime(t)
	machine.NeedRoot(t) // to give files to the pods' group
	machine.NeedTools(t, "kubectl")
	p := &pods{name: buildImage(t), operator: newOperator(t, "kubernetes"), volumes: t.TempDir()}
	p.manifests = readManifests(p.operator)
	// There is no API server. kubectl only writes down the Secret that it would create.
	p.run(`kubectl() { if [[ $* = *"create secret"* ]]; then
		KUBECONFIG=/dev/null command kubectl "$@" --dry-run=client -o yaml >created
		elif [[ $* = *"-f -" ]]; then cat >/dev/null; fi; }`)
	p.run("cd ../..")
	p.follow("Make the Secrets")
	p.apply(t, p.run("cat created"))
	p.spec = p.set.Spec.Template.Spec
	p.node = p.spec.Containers[0]
	p.ports[0], p.ports[servingPod] = p.ports[servingPod], p.ports[0]
	machine.Docker(t, "network", "create", "--subnet", subnet+"0/24", p.name)
	t.Cleanup(func() {
		for i := range 3 {
			if t.Failed() {
				t.Log(p.log(i))
			}
			_, _ = machine.Try("docker", "rm", "-f", p.container(i)) // it may not exist
		}
		machine.Docker(t, "network", "rm", p.name)
	})
	return p
}

func (p *pods) container(i int) string { return fmt.Sprintf("%s-%d", p.name, i) }

func (p *pods) volume(i int, name string) string { return fmt.Sprintf("%s/%s-%d", p.volumes, name, i) }

func (p *pods) log(i int) string {
	return p.run("docker logs --tail 20 " + p.container(i) + " 2>&1 || true")
}

func (p *pods) serviceNames() []string {
	s := p.services["fencekv"]
	full := s.Name + "." + s.Namespace
	return []string{s.Name, full, full + ".svc", full + ".svc.cluster.local"}
}

func (p *pods) replaceFirst() {
	p.follow("Replace a node")
	p.apply(p.t, p.run("cat created"))
	machine.Docker(p.t, "rm", "-f", p.container(0))
	check(p.t, os.RemoveAll(p.volume(0, "data")))
	p.start(0)
}

func (p *pods) restartAll() {
	for i := 2; i >= 0; i-- {
		p.stop(i)
		p.start(i)
		p.awaitReady(i)
	}
}

func (p *pods) start(i int) {
	p.create(i)
	harness.Await(p.t, "the pod to be alive", func() bool {
		return p.probe(i, p.node.StartupProbe) && p.probe(i, p.node.LivenessProbe)
	})
}

func (p *pods) awaitReady(i int) {
	harness.Await(p.t, "the pod to be ready", func() bool { return p.probe(i, p.node.ReadinessProbe) })
}

func (p *pods) stop(i int) {
	machine.Docker(p.t, "stop", "-t", fmt.Sprint(*p.spec.TerminationGracePeriodSeconds), p.container(i))
	if code := machine.Docker(p.t, "wait", p.container(i)); code != "0" {
		p.t.Fatalf("pod %d stopped with exit code %s", i, code)
	}
	machine.Docker(p.t, "rm", p.container(i))
}

func (p *pods) create(i int) {
	p.created++
	p.addresses[i] = fmt.Sprint(subnet, 10+p.created)
	name, user, limits := fmt.Sprintf("%s-%d", p.set.Name, i), p.spec.SecurityContext, p.node.SecurityContext
	args := []string{
		"run", "-d", "--no-healthcheck", "--name", p.container(i), "--hostname", name,
		"--network", p.name, "--ip", p.addresses[i], "-p", "127.0.0.1:" + p.ports[i] + ":8700",
		"--dns=127.0.0.1", // unknown names must not be looked up outside
		fmt.Sprintf("--network-alias=%s.%s.%s.svc", name, p.set.Spec.ServiceName, p.set.Namespace),
		fmt.Sprintf("--user=%d:%d", *user.RunAsUser, *user.RunAsGroup),
		fmt.Sprint("--group-add=", *user.FSGroup),
		fmt.Sprint("--read-only=", *limits.ReadOnlyRootFilesystem),
		fmt.Sprint("--security-opt=no-new-privileges=", !*limits.AllowPrivilegeEscalation),
		fmt.Sprint("--memory=", p.node.Resources.Limits.Memory().Value()),
	}
	for _, capability := range limits.Capabilities.Drop {
		args = append(args, "--cap-drop", string(capability))
	}
	if i == servingPod {
		for _, alias := range p.serviceNames() {
			args = append(args, "--network-alias", alias)
		}
	}
	p.prepareVolumes(i)
	for _, m := range p.node.VolumeMounts {
		args = append(args, fmt.Sprintf("--mount=type=bind,src=%s,dst=%s,readonly=%t", p.volume(i, m.Name), m.MountPath, m.ReadOnly))
	}
	env, nodeArgs, err := p.environment(p.node, name, p.addresses[i])
	check(p.t, err)
	for key, value := range env {
		args = append(args, "-e", key+"="+value)
	}
	args = append(args, p.name)
	machine.Docker(p.t, append(args, nodeArgs...)...)
}

// prepareVolumes makes volumes that belong to root and to fsGroup. It opens all data to that group at
// each start, because some storage drivers ignore fsGroupChangePolicy.
func (p *pods) prepareVolumes(i int) {
	t, group := p.t, *p.spec.SecurityContext.FSGroup
	for _, claim := range p.set.Spec.VolumeClaimTemplates {
		p.run(fmt.Sprintf(`v=%q; mkdir -p "$v/lost+found"; chgrp -R %d "$v"; chmod -R g+rwX "$v"
			find "$v" -type d -exec chmod g+s {} +`, p.volume(i, claim.Name), group))
	}
	for _, volume := range p.spec.Volumes {
		dir := p.volume(i, volume.Name)
		check(t, os.RemoveAll(dir))
		check(t, os.MkdirAll(filepath.Join(dir, "..data"), 0o755))
		for key, value := range p.secrets[volume.Secret.SecretName] {
			check(t, os.WriteFile(filepath.Join(dir, "..data", key), value, os.FileMode(*volume.Secret.DefaultMode)))
			check(t, os.Symlink("..data/"+key, filepath.Join(dir, key)))
		}
		machine.Run(t, "chgrp", "-R", fmt.Sprint(group), dir)
	}
}

// probe asks as a kubelet does: at the pod's address, and without a credential.
func (p *pods) probe(i int, probe *core.Probe) bool {
	get := probe.HTTPGet
	host := fmt.Sprint(p.addresses[i], ":", portNumber(p.node, get.Port.StrVal))
	return p.get(string(get.Scheme)+"://"+host+get.Path, host, "") == http.StatusOK
}

// get returns the status of the answer, or 0 for none. Like a kubelet, it accepts any certificate.
func (p *pods) get(url, host, secret string) int {
	request, err := http.NewRequest(http.MethodGet, url, nil)
	check(p.t, err)
	request.Host, request.Close = host, true
	if secret != "" {
		request.Header.Set("Authorization", "Bearer "+secret)
	}
	c := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	answer, err := c.Do(request)
	if err != nil {
		return 0
	}
	defer answer.Body.Close()
	return answer.StatusCode
}
