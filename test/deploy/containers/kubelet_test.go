//go:build linux

package containers

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fencekv/fencekv/test/kit/harness"
)

// kubelet plays the scheduler, the kubelet and DNS for the pods of one namespace. Each container is a
// process with its own network and root directory. It skips the delays of preStop and the probes.
type kubelet struct {
	t              *testing.T
	api            *controlPlane
	namespace, dir string

	mu         sync.Mutex
	containers map[string]*container // by the name of the pod
	problems   map[string]error      // the last reason why a pod didn't start
	started    int                   // each start gets another address
	held       string                // the pod that must not start
	hosts      string                // the names that pods can look up
	renamed    time.Time             // when they last changed
}

type container struct {
	pod      types.UID
	address  string
	data     string // the directory of its claim
	env      []string
	cmd      *exec.Cmd
	began    time.Time
	exited   chan struct{}
	stopping bool
}

func (c *container) runs() bool {
	select {
	case <-c.exited:
		return false
	default:
		return true
	}
}

func startKubelet(api *controlPlane, namespace string) *kubelet {
	t := api.t
	k := &kubelet{t: t, api: api, namespace: namespace, dir: t.TempDir(), containers: map[string]*container{}, problems: map[string]error{}}
	check(t, k.writeHosts(nil, nil))
	var loop sync.WaitGroup
	loop.Go(func() {
		for ; t.Context().Err() == nil; time.Sleep(300 * time.Millisecond) {
			if err := k.sync(); err != nil {
				t.Log("kubelet:", err)
			}
		}
	})
	t.Cleanup(func() {
		loop.Wait()
		for name, c := range k.containers {
			_ = c.cmd.Process.Kill() // it may have exited
			<-c.exited
			if t.Failed() {
				t.Logf("%s:\n%s", name, tail(k.log(name)))
			}
		}
		if t.Failed() {
			t.Log("last problems:", k.problems)
		}
	})
	return k
}

func (k *kubelet) path(resource string) string {
	return "/api/v1/namespaces/" + k.namespace + "/" + resource
}

func (k *kubelet) sync() error {
	var pods core.PodList
	var services core.ServiceList
	if err := errors.Join(k.api.call(http.MethodGet, k.path("pods"), nil, &pods), k.api.call(http.MethodGet, k.path("services"), nil, &services)); err != nil {
		return err
	}
	for _, pod := range pods.Items {
		if err := k.syncPod(&pod); err != nil { // the next round tries again
			k.mu.Lock()
			k.problems[pod.Name] = err
			k.mu.Unlock()
		}
	}
	return k.writeHosts(pods.Items, services.Items)
}

func (k *kubelet) syncPod(pod *core.Pod) error {
	path, c := k.path("pods/"+pod.Name), k.container(pod.Name)
	isStarted := c != nil && c.pod == pod.UID
	switch {
	case pod.Spec.NodeName == "":
		if _, err := k.volume(pod); err != nil {
			return err
		}
		return k.api.call(http.MethodPost, path+"/binding", core.Binding{
			ObjectMeta: meta.ObjectMeta{Name: pod.Name, UID: pod.UID}, Target: core.ObjectReference{Name: "machine"},
		}, nil)
	case pod.DeletionTimestamp != nil && isStarted && c.runs():
		if c.stopping {
			return nil
		}
		c.stopping = true
		return c.cmd.Process.Signal(syscall.SIGTERM)
	case pod.DeletionTimestamp != nil:
		return k.api.call(http.MethodDelete, path, meta.DeleteOptions{
			GracePeriodSeconds: new(int64), Preconditions: &meta.Preconditions{UID: &pod.UID},
		}, nil)
	case !isStarted, !c.runs() && time.Since(c.began) > 5*time.Second:
		return k.start(pod)
	}
	ready := core.ConditionFalse
	if node := pod.Spec.Containers[0]; c.runs() && c.probe(node, node.LivenessProbe) && c.probe(node, node.ReadinessProbe) {
		ready = core.ConditionTrue
	}
	if pod.Status.PodIP == c.address && isReady(pod) == (ready == core.ConditionTrue) {
		return nil
	}
	pod.Status.Phase, pod.Status.PodIP, pod.Status.PodIPs = core.PodRunning, c.address, nil
	pod.Status.Conditions = []core.PodCondition{{Type: core.PodReady, Status: ready, LastTransitionTime: meta.Now()}}
	return k.api.call(http.MethodPut, path+"/status", pod, nil)
}

func isReady(pod *core.Pod) bool {
	return slices.ContainsFunc(pod.Status.Conditions, func(c core.PodCondition) bool {
		return c.Type == core.PodReady && c.Status == core.ConditionTrue
	})
}

// volume returns the directory for the pod's claim. A new claim gets a new one.
func (k *kubelet) volume(pod *core.Pod) (string, error) {
	var claim core.PersistentVolumeClaim
	i := slices.IndexFunc(pod.Spec.Volumes, func(v core.Volume) bool { return v.PersistentVolumeClaim != nil })
	err := k.api.call(http.MethodGet, k.path("persistentvolumeclaims/"+pod.Spec.Volumes[i].PersistentVolumeClaim.ClaimName), nil, &claim)
	if err == nil && claim.DeletionTimestamp != nil {
		err = errors.New("the claim is being deleted")
	}
	return filepath.Join(k.dir, string(claim.UID)), err
}

// readInputs returns the namespace's ConfigMaps and Secrets.
func (k *kubelet) readInputs() (*manifests, error) {
	var configs core.ConfigMapList
	var secrets core.SecretList
	err := errors.Join(k.api.call(http.MethodGet, k.path("configmaps"), nil, &configs), k.api.call(http.MethodGet, k.path("secrets"), nil, &secrets))
	m := newManifests(k.namespace)
	for _, config := range configs.Items {
		m.configs[config.Name] = config.Data
	}
	for _, secret := range secrets.Items {
		m.secrets[secret.Name] = secret.Data
	}
	return m, err
}

// enterPod runs in the container's new namespaces. Process 1 is the test, which has the bridge.
const enterPod = `
ip link add eth0 type veth peer name "$LINK" netns 1
nsenter --target 1 --net ip link set "$LINK" master pods up
ip address add "$ADDRESS/24" dev eth0
ip link set eth0 up
ip link set lo up
cd "$ROOT"
mkdir -p etc proc usr/bin "$DATA" "./$DATA_PATH"
touch etc/hosts usr/bin/fencekv
chmod a+rx . etc usr usr/bin
chgrp -R "$GROUP" . "$DATA"
chmod g+rwxs "$DATA"
mount --bind "$DATA" "./$DATA_PATH"
mount --bind ../hosts etc/hosts
mount --bind "$FENCEKV_BINARY" usr/bin/fencekv
mount --bind /proc proc
exec env -i PATH="$PATH" "$@"`

func (k *kubelet) start(pod *core.Pod) error {
	if k.isHeld(pod.Name) {
		return errors.New("the test keeps it down")
	}
	node, user := pod.Spec.Containers[0], pod.Spec.SecurityContext
	c := &container{pod: pod.UID, address: fmt.Sprint(subnet, 10+k.started), began: time.Now(), exited: make(chan struct{})}
	inputs, err := k.readInputs()
	if err != nil {
		return err
	}
	env, args, err := inputs.environment(node, pod.Name, c.address)
	if err != nil {
		return err
	}
	for name, value := range env {
		if value == "" {
			k.t.Errorf("%s gets an empty %s", pod.Name, name)
		}
		c.env = append(c.env, name+"="+value)
	}
	if c.data, err = k.volume(pod); err != nil {
		return err
	}
	root := filepath.Join(k.dir, fmt.Sprint("root", k.started))
	dataPath, err := writeSecrets(root, pod, inputs)
	if err != nil {
		return err
	}
	log, err := os.Create(filepath.Join(k.dir, pod.Name+".log"))
	if err != nil {
		return err
	}
	defer log.Close()

	chroot := strings.Fields(fmt.Sprintf("chroot --userspec=%d:%d --groups=%d . /usr/bin/fencekv", *user.RunAsUser, *user.RunAsGroup, *user.FSGroup))
	c.cmd = exec.Command("unshare", slices.Concat([]string{"--net", "--mount", "sh", "-ec", enterPod, "sh"}, c.env, chroot, args)...)
	c.cmd.Env = append(os.Environ(), fmt.Sprint("LINK=pod", k.started), "ADDRESS="+c.address, "ROOT="+root,
		"DATA="+c.data, "DATA_PATH="+dataPath, fmt.Sprint("GROUP=", *user.FSGroup))
	c.cmd.Stdout, c.cmd.Stderr = log, log
	if err := c.cmd.Start(); err != nil {
		return err
	}
	go func() {
		_ = c.cmd.Wait() // tests read the log
		close(c.exited)
	}()
	k.mu.Lock()
	defer k.mu.Unlock()
	k.containers[pod.Name] = c
	k.started++
	return nil
}

// writeSecrets fills a new root directory with the pod's Secrets. It returns where the claim belongs.
func writeSecrets(root string, pod *core.Pod, inputs *manifests) (dataPath string, err error) {
	err = os.RemoveAll(root)
	for _, mount := range pod.Spec.Containers[0].VolumeMounts {
		source := pod.Spec.Volumes[slices.IndexFunc(pod.Spec.Volumes, func(v core.Volume) bool { return v.Name == mount.Name })].Secret
		if source == nil {
			dataPath = mount.MountPath
			continue
		}
		secret, exists := inputs.secrets[source.SecretName]
		if !exists && !isTrue(source.Optional) {
			return "", fmt.Errorf("the Secret %s is missing", source.SecretName)
		}
		dir := filepath.Join(root, mount.MountPath)
		err = errors.Join(err, os.MkdirAll(dir, 0o755))
		for name, content := range secret {
			err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), content, os.FileMode(*source.DefaultMode)))
		}
	}
	return dataPath, err
}

// prober accepts any certificate, like a kubelet.
var prober = http.Client{Timeout: 3 * time.Second, Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}

func (c *container) probe(node core.Container, probe *core.Probe) bool {
	get := probe.HTTPGet
	response, err := prober.Get(fmt.Sprintf("%s://%s:%d%s", get.Scheme, c.address, portNumber(node, get.Port.StrVal), get.Path))
	if err != nil {
		return false
	}
	defer response.Body.Close()
	_, err = io.Copy(io.Discard, response.Body)
	return err == nil && response.StatusCode == http.StatusOK
}

// writeHosts gives pods the names that their Services give them.
func (k *kubelet) writeHosts(pods []core.Pod, services []core.Service) error {
	text := "127.0.0.1 localhost\n"
	for _, service := range services {
		full := service.Name + "." + k.namespace
		for _, pod := range pods {
			switch {
			case pod.Status.PodIP == "", !isReady(&pod) && !service.Spec.PublishNotReadyAddresses:
			case pod.Spec.Subdomain == service.Name:
				text += fmt.Sprintf("%s %s.%s.svc\n", pod.Status.PodIP, pod.Spec.Hostname, full)
			default:
				text += fmt.Sprintf("%s %s %s %[3]s.svc %[3]s.svc.cluster.local\n", pod.Status.PodIP, service.Name, full)
			}
		}
	}
	// The file is mounted, so it can't be replaced. Padding spares it a moment in which it is empty.
	file, err := os.OpenFile(filepath.Join(k.dir, "hosts"), os.O_WRONLY|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(file, "%-4000s", text)
	k.mu.Lock()
	defer k.mu.Unlock()
	if text != k.hosts {
		k.hosts, k.renamed = text, time.Now()
	}
	return errors.Join(err, file.Close())
}

// hostsCacheAge is how long a Go program keeps its copy of /etc/hosts. It plays the cache of a cluster's DNS.
const hostsCacheAge = 5 * time.Second

// awaitNames returns when no node can have an old address of a pod, or none, in its cache.
func (k *kubelet) awaitNames() {
	harness.Await(k.t, "the caches of names to expire", func() bool {
		k.mu.Lock()
		defer k.mu.Unlock()
		return time.Since(k.renamed) > hostsCacheAge
	})
}

func (k *kubelet) container(pod string) *container {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.containers[pod]
}

// hold keeps a pod from starting, until the next call.
func (k *kubelet) hold(pod string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.held = pod
}

func (k *kubelet) isHeld(pod string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.held == pod
}

// awaitProblem waits until a pod fails to start for this reason.
func (k *kubelet) awaitProblem(pod, reason string) {
	harness.Await(k.t, pod+" to fail because "+reason, func() bool {
		k.mu.Lock()
		defer k.mu.Unlock()
		return k.problems[pod] != nil && k.problems[pod].Error() == reason
	})
}

// log returns what the pod's last container has printed.
func (k *kubelet) log(pod string) string {
	text, _ := os.ReadFile(filepath.Join(k.dir, pod+".log")) // there may be none yet
	return string(text)
}

// command returns a command of fencekv in a pod, like kubectl exec.
func (k *kubelet) command(pod, args string) *exec.Cmd {
	c := k.container(pod)
	cmd := exec.Command("nsenter", strings.Fields(fmt.Sprintf("--target %d --net --mount --root /usr/bin/fencekv %s", c.cmd.Process.Pid, args))...)
	cmd.Env = c.env
	return cmd
}

// forward leads a port on loopback to a pod, like kubectl port-forward.
func (k *kubelet) forward(port, pod string) {
	listener, err := net.Listen("tcp", "127.0.0.1:"+port)
	check(k.t, err)
	k.t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			from, err := listener.Accept()
			if err != nil {
				return
			}
			go relay(from, k.container(pod))
		}
	}()
}

func relay(from net.Conn, c *container) {
	defer from.Close()
	if c == nil || !c.runs() {
		return
	}
	to, err := net.DialTimeout("tcp", c.address+":8700", 3*time.Second)
	if err != nil {
		return
	}
	defer to.Close()
	ended := make(chan struct{}, 2)
	for _, ends := range [][2]net.Conn{{to, from}, {from, to}} {
		go func() {
			_, _ = io.Copy(ends[0], ends[1]) // until either side closes
			ended <- struct{}{}
		}()
	}
	<-ended
}
