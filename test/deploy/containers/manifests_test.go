//go:build linux

package containers

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	policy "k8s.io/api/policy/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	security "k8s.io/pod-security-admission/api"
	admission "k8s.io/pod-security-admission/policy"
)

// manifests are the objects in the namespace.
type manifests struct {
	namespace string

	set      *apps.StatefulSet
	budget   *policy.PodDisruptionBudget
	services map[string]*core.Service
	configs  map[string]map[string]string
	secrets  map[string]map[string][]byte
}

func newManifests(namespace string) *manifests {
	return &manifests{
		namespace: namespace, services: map[string]*core.Service{},
		configs: map[string]map[string]string{}, secrets: map[string]map[string][]byte{},
	}
}

// readManifests decodes the files and the output of setup.sh.
func readManifests(o *operator) *manifests {
	m := newManifests("fencekv")
	files, err := filepath.Glob(filepath.Join(o.dir, "*.yaml"))
	check(o.t, err)
	for _, file := range files {
		m.apply(o.t, readFile(o.t, file))
	}
	m.apply(o.t, o.run("cd deploy/kubernetes; ./setup.sh"))
	return m
}

// apply adds objects. It refuses unknown and repeated fields.
func (m *manifests) apply(t *testing.T, text string) {
	scheme := runtime.NewScheme()
	types := runtime.NewSchemeBuilder(apps.AddToScheme, core.AddToScheme, policy.AddToScheme)
	check(t, types.AddToScheme(scheme))
	decoder := serializer.NewCodecFactory(scheme, serializer.EnableStrict).UniversalDeserializer()
	for document := range strings.SplitSeq(text, "\n---\n") {
		object, _, err := decoder.Decode([]byte(document), nil, nil)
		check(t, err)
		if o := object.(meta.Object); o.GetNamespace() != m.namespace {
			t.Errorf("%s is in the namespace %q", o.GetName(), o.GetNamespace())
		}
		switch o := object.(type) {
		case *apps.StatefulSet:
			m.set = o
		case *policy.PodDisruptionBudget:
			m.budget = o
		case *core.Service:
			m.services[o.Name] = o
		case *core.ConfigMap:
			m.configs[o.Name] = o.Data
		case *core.Secret:
			m.secrets[o.Name] = o.Data
		}
	}
}

// environment returns a container's variables, and its arguments with their values filled in.
func (m *manifests) environment(node core.Container, podName, podIP string) (env map[string]string, args []string, err error) {
	env = map[string]string{}
	for _, from := range node.EnvFrom {
		if from.ConfigMapRef != nil {
			maps.Copy(env, m.configs[from.ConfigMapRef.Name])
			continue
		}
		secret, exists := m.secrets[from.SecretRef.Name]
		if !exists && !isTrue(from.SecretRef.Optional) {
			return nil, nil, fmt.Errorf("the Secret %s is missing", from.SecretRef.Name)
		}
		for key, value := range secret {
			env[key] = string(value)
		}
	}
	fields := map[string]string{"metadata.name": podName, "status.podIP": podIP}
	for _, v := range node.Env {
		switch from := v.ValueFrom; {
		case from == nil:
			env[v.Name] = v.Value
		case from.FieldRef != nil:
			env[v.Name] = fields[from.FieldRef.FieldPath]
		default:
			if value, exists := m.secrets[from.SecretKeyRef.Name][from.SecretKeyRef.Key]; exists {
				env[v.Name] = string(value)
			} else if !isTrue(from.SecretKeyRef.Optional) {
				return nil, nil, fmt.Errorf("the Secret for %s is missing", v.Name)
			}
		}
	}
	var references []string
	for key, value := range env {
		references = append(references, "$("+key+")", value)
	}
	for _, arg := range node.Args {
		args = append(args, strings.NewReplacer(references...).Replace(arg))
	}
	return env, args, nil
}

// If this fails, Kubernetes refuses the manifests, never starts the cluster, or stops its majority.
func TestManifests(t *testing.T) {
	m := readManifests(newOperator(t, "kubernetes"))
	set, pod := m.set.Spec, m.set.Spec.Template
	node, peers := pod.Spec.Containers[0], m.services[set.ServiceName].Spec
	selects := func(selector labels.Set) bool {
		return len(selector) > 0 && selector.AsSelector().Matches(labels.Set(pod.Labels))
	}
	maxSize, err := strconv.ParseInt(m.configs["fencekv"]["FENCEKV_MAX_SIZE"], 10, 64)
	check(t, err)
	facts := map[string]bool{
		"the StatefulSet selects its pods":      selects(set.Selector.MatchLabels),
		"all pods start at once":                set.PodManagementPolicy == apps.ParallelPodManagement,
		"a deleted pod gets the newest values":  set.UpdateStrategy.Type == "" || set.UpdateStrategy.RollingUpdate != nil,
		"the service of the peers is headless":  peers.ClusterIP == core.ClusterIPNone,
		"pods have names before they are ready": peers.PublishNotReadyAddresses,
		"clients reach only ready pods":         !m.services["fencekv"].Spec.PublishNotReadyAddresses,
		"the budget selects the pods":           selects(m.budget.Spec.Selector.MatchLabels),
		"the budget allows one eviction":        m.budget.Spec.MaxUnavailable.IntValue() == 1,
		"readiness needs a majority":            node.ReadinessProbe.HTTPGet.Path == "/readyz",
		"each pod waits out DNS caches":         node.ReadinessProbe.InitialDelaySeconds >= 30, // Parallel ignores minReadySeconds
		"liveness needs no majority":            node.LivenessProbe.HTTPGet.Path == "/healthz",
		"the store fits into the memory limit":  4*maxSize <= node.Resources.Limits.Memory().Value(),
	}
	facts["a pod serves until the Service has forgotten it"] = stopDelay(node) >= 10
	env, _, err := m.environment(node, "fencekv-0", "10.0.0.1")
	check(t, err)
	facts["the nodes encrypt"] = env["FENCEKV_ENCRYPTION_KEY_FILE"] == "/key/data.key"
	facts["the nodes write an audit log"] = env["FENCEKV_AUDIT_LOG"] == "-"
	wait, err := time.ParseDuration(env["FENCEKV_STOP_WAIT"])
	check(t, err)
	facts["a node has time to stop after its wait"] = *pod.Spec.TerminationGracePeriodSeconds-stopDelay(node)-int64(wait.Seconds()) >= 30
	for name, service := range m.services {
		facts[name+" selects the pods"] = selects(service.Spec.Selector)
		for _, port := range service.Spec.Ports {
			facts[name+" leads to the port "+port.Name] = portNumber(node, port.TargetPort.StrVal) == port.Port
		}
	}
	for _, volume := range pod.Spec.Volumes {
		name := volume.Secret.SecretName
		facts["no pod starts without "+name] = !isTrue(volume.Secret.Optional)
		facts["setup.sh makes "+name+", unless it is the key"] = (m.secrets[name] != nil) != (name == "fencekv-key")
		facts["only the node's group can read "+name] = *volume.Secret.DefaultMode == 0o440
	}
	for fact, holds := range facts {
		if !holds {
			t.Errorf("it is not true that %s", fact)
		}
	}
}

// If this fails, a namespace that enforces the strictest Pod Security Standard starts no pod.
func TestPodSecurity(t *testing.T) {
	pod := readManifests(newOperator(t, "kubernetes")).set.Spec.Template
	evaluator, err := admission.NewEvaluator(admission.DefaultChecks(), nil)
	check(t, err)
	for _, version := range []security.Version{security.MajorMinorVersion(1, 30), security.LatestVersion()} {
		standard := security.LevelVersion{Level: security.LevelRestricted, Version: version}
		if result := admission.AggregateCheckResults(evaluator.EvaluatePod(standard, &pod.ObjectMeta, &pod.Spec)); !result.Allowed {
			t.Errorf("%s forbids: %s", standard, result.ForbiddenDetail())
		}
	}
}

func isTrue(field *bool) bool { return field != nil && *field }

// stopDelay returns how many seconds the kubelet waits before SIGTERM. A hook that runs sleep doesn't
// count, because the image has no such program.
func stopDelay(c core.Container) int64 {
	if c.Lifecycle == nil || c.Lifecycle.PreStop == nil || c.Lifecycle.PreStop.Sleep == nil {
		return 0
	}
	return c.Lifecycle.PreStop.Sleep.Seconds
}

// portNumber returns the container's port with this name, or 0.
func portNumber(c core.Container, name string) int32 {
	if i := slices.IndexFunc(c.Ports, func(p core.ContainerPort) bool { return p.Name == name }); i >= 0 {
		return c.Ports[i].ContainerPort
	}
	return 0
}
