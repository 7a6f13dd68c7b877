//go:build linux

package containers

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/yaml"

	"github.com/fencekv/fencekv/internal/version"
	"github.com/fencekv/fencekv/test/deploy/machine"
	"github.com/fencekv/fencekv/test/kit/counterparts"
)

var writeManifests = flag.Bool("write-manifests", false, "write deploy/kubernetes from the chart")

const (
	generatedNote = "# Generated from ../helm. To change it for everybody, change the chart, and run this in test/deploy:\n" +
		"# go test ./containers -run TestChartGivesManifests -write-manifests\n\n"
	releasedValues = "image: {tag: VERSION}"
	recipient      = "age1qqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqq"
)

// source is the line with which Helm begins each object.
var source = regexp.MustCompile(`(?m)^---\n# Source: .*fencekv/templates/(.*)\n`)

// strategy is the chart's. The manifests leave it to Kubernetes, because an overlay that only sets the type to
// OnDelete would keep the field rollingUpdate, and be refused.
var strategy = regexp.MustCompile(`updateStrategy:.*\n +rollingUpdate: .*`)

const defaultStrategy = "updateStrategy: {} # RollingUpdate. With that type alone, a deleted pod can return with the old values"

// chart renders deploy/helm with a real Helm.
type chart struct {
	t         *testing.T
	helm, dir string
}

func newChart(t *testing.T) chart {
	helm := counterparts.Chosen(t, "helm")
	if helm == nil {
		helm = counterparts.Need(t, "helm-4.2")
	}
	c := chart{t, helm.Program("helm"), machine.Path(t, "deploy/helm")}
	helm.Met(t, machine.Run(t, c.helm, "version", "--short"))
	return c
}

// try returns the objects of each template.
func (c chart) try(name, namespace, values string) (map[string]string, error) {
	cmd := exec.Command(c.helm, "template", name, c.dir, "--namespace", namespace, "--kube-version", "1.30.0",
		"--set", "image.repository=registry.example/fencekv", "--values", "-")
	cmd.Env = append(cmd.Environ(), "KUBECONFIG="+os.DevNull)
	cmd.Stdin = strings.NewReader(values)
	out, err := machine.Output(cmd)
	files := map[string]string{}
	objects := source.Split(out, -1)[1:]
	for i, match := range source.FindAllStringSubmatch(out, -1) {
		if files[match[1]] != "" {
			files[match[1]] += "---\n"
		}
		files[match[1]] += strings.TrimSpace(objects[i]) + "\n"
	}
	return files, err
}

// render decodes Kubernetes' own kinds of the release kv in staging. It also returns all templates' text.
func (c chart) render(values string) (*manifests, map[string]string) {
	files, err := c.try("kv", "staging", values)
	check(c.t, err)
	m := newManifests("staging")
	for name, text := range files {
		if name != "certificate.yaml" && name != "service-monitor.yaml" {
			m.apply(c.t, text)
		}
	}
	return m, files
}

// If this fails, those who use kubectl get something else than those who use Helm.
func TestChartGivesManifests(t *testing.T) {
	c := newChart(t)
	machine.Run(t, c.helm, "lint", "--strict", c.dir, "--kube-version", "1.30.0", "--set", "image.repository=fencekv")
	want, err := c.try("fencekv", "fencekv", releasedValues)
	check(t, err)
	dir := machine.Path(t, "deploy/kubernetes")
	for name := range want {
		want[name] = generatedNote + strategy.ReplaceAllString(want[name], defaultStrategy)
		if *writeManifests {
			check(t, os.WriteFile(filepath.Join(dir, name), []byte(want[name]), 0o644))
		}
	}
	files, err := filepath.Glob(filepath.Join(dir, "*.yaml"))
	check(t, err)
	got := map[string]string{}
	for _, file := range files {
		got[filepath.Base(file)] = readFile(t, file)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-chart +deploy/kubernetes. Run this test with -write-manifests:\n%s", diff)
	}
}

// If this fails, a plain cluster gets something else from kubectl than from Helm.
func TestChartGivesPlainOverlay(t *testing.T) {
	machine.NeedTools(t, "kubectl")
	files, err := newChart(t).try("fencekv", "fencekv", releasedValues+"\nencryption: {required: false}")
	check(t, err)
	files["statefulset.yaml"] = strategy.ReplaceAllString(files["statefulset.yaml"], defaultStrategy)
	want := byKindAndName(t, slices.Collect(maps.Values(files))...)
	got := byKindAndName(t, machine.Run(t, "kubectl", "kustomize", machine.Path(t, "deploy/kubernetes-plain")))
	checksum := cmpopts.IgnoreMapEntries(func(key string, _ any) bool { return key == "checksum/pods" })
	// Kustomize moves the variable and the volume that it patches to the front.
	byName := cmpopts.SortSlices(func(a, b any) bool { return fmt.Sprint(field(a, "name")) < fmt.Sprint(field(b, "name")) })
	if diff := cmp.Diff(want, got, checksum, byName); diff != "" {
		t.Errorf("-chart +deploy/kubernetes-plain:\n%s", diff)
	}
}

// If this fails, a value has no effect, or the pods still name something of the release fencekv.
func TestChartValues(t *testing.T) {
	c := newChart(t)
	m, files := c.render(`
image: {tag: "1.10", pullSecrets: [pull]}
replicas: 5
storage: {size: 50Gi, className: fast}
resources: {limits: {memory: 8Gi}}
adminSecret: boss
tls: {secret: cert, hosts: [kv.example]}
encryption: {secret: disk}
backups: {keep: 48, recipients: [` + recipient + `, ` + recipient + `], command: "cp {} '/mnt/a b' && echo \"$?\""}
settings: {max-size: 1073741824, history: 0, log-json: false, audit-log: "-", audit-reads: [a/, b c/]}
secretEnv: [bucket]
secretFiles: [sign-on]
separateMachines: false
stopDelaySeconds: 30
stopWaitSeconds: 100
updateStrategy: OnDelete
priorityClassName: "1000"
nodeSelector: {disk: ssd}
tolerations: [{key: store, operator: Exists}]
podAnnotations: {team: "1"}`)
	pod, claim := m.set.Spec.Template, m.set.Spec.VolumeClaimTemplates[0].Spec
	node := pod.Spec.Containers[0]
	m.secrets["bucket"] = map[string][]byte{"BUCKET": []byte("b")}
	env, args, err := m.environment(node, "kv-4", "10.0.0.4")
	check(t, err)
	mounted := map[string]string{}
	for i, volume := range pod.Spec.Volumes {
		if !isTrue(volume.Secret.Optional) && node.VolumeMounts[i+1].Name == volume.Name {
			mounted[node.VolumeMounts[i+1].MountPath] = volume.Secret.SecretName
		}
	}
	for what, pair := range map[string][2]any{
		"image":        {"registry.example/fencekv:1.10", node.Image},
		"pull secrets": {[]core.LocalObjectReference{{Name: "pull"}}, pod.Spec.ImagePullSecrets},
		"replicas":     {int32(5), *m.set.Spec.Replicas},
		"storage":      {"50Gi fast", claim.Resources.Requests.Storage().String() + " " + *claim.StorageClassName},
		"memory":       {"8Gi", node.Resources.Limits.Memory().String()},
		"Secrets":      {map[string]string{"/tls": "cert", "/admin": "boss", "/key": "disk", "/secrets/sign-on": "sign-on"}, mounted},
		"hosts":        {true, slices.Contains(args, "--allow-hosts=kv,kv.staging,kv.staging.svc,kv.staging.svc.cluster.local,kv.example")},
		"affinity":     {true, pod.Spec.Affinity == nil},
		"time to stop": {[]int64{30, 175}, []int64{stopDelay(node), *pod.Spec.TerminationGracePeriodSeconds}},
		"time to hang": {int64(75), *node.LivenessProbe.TerminationGracePeriodSeconds},
		"strategy":     {apps.StatefulSetUpdateStrategy{Type: "OnDelete"}, m.set.Spec.UpdateStrategy},
		"priority":     {"1000", pod.Spec.PriorityClassName},
		"machines":     {map[string]string{"disk": "ssd"}, pod.Spec.NodeSelector},
		"tolerations":  {[]core.Toleration{{Key: "store", Operator: "Exists"}}, pod.Spec.Tolerations},
		"annotation":   {"1", pod.Annotations["team"]},
		"environment": {map[string]string{
			"POD_NAME": "kv-4", "POD_IP": "10.0.0.4", "BUCKET": "b", "FENCEKV_STOP_WAIT": "100s",
			"FENCEKV_ADDR": "https://localhost:8700", "FENCEKV_CACERT": "/tls/ca.crt", "FENCEKV_ENCRYPTION_KEY_FILE": "/key/data.key",
			"FENCEKV_BACKUP_DIR": "/data", "FENCEKV_BACKUP_INTERVAL": "1h", "FENCEKV_BACKUP_KEEP": "48",
			"FENCEKV_BACKUP_RECIPIENT": recipient + "," + recipient, "FENCEKV_BACKUP_COMMAND": `cp {} '/mnt/a b' && echo "$?"`,
			"FENCEKV_MAX_SIZE": "1073741824", "FENCEKV_HISTORY": "0", "FENCEKV_LOG_JSON": "false",
			"FENCEKV_AUDIT_LOG": "-", "FENCEKV_AUDIT_READS": "a/,b c/",
			"FENCEKV_PEERS": "kv-0=https://kv-0.kv-peers.staging.svc:8700, kv-1=https://kv-1.kv-peers.staging.svc:8700, " +
				"kv-2=https://kv-2.kv-peers.staging.svc:8700, kv-3=https://kv-3.kv-peers.staging.svc:8700, kv-4=https://kv-4.kv-peers.staging.svc:8700",
		}, env},
	} {
		if diff := cmp.Diff(pair[0], pair[1]); diff != "" {
			t.Errorf("%s (-want +got):\n%s", what, diff)
		}
	}
	if len(files) != 4 || len(m.secrets) != 1 {
		t.Errorf("want no Secret, and no object that needs an operator, got %v", files)
	}
}

// If this fails, a node gets an empty setting, which looks like a protection that was lost on the way.
func TestChartLeavesOutWhatIsOff(t *testing.T) {
	m, _ := newChart(t).render("{encryption: {required: false}, backups: {enabled: false}, settings: {audit-log: null}, stopWaitSeconds: 0}")
	env, args, err := m.environment(m.set.Spec.Template.Spec.Containers[0], "kv-0", "10.0.0.1")
	check(t, err)
	for name, value := range env {
		if value == "" || strings.Contains(name, "ENCRYPTION") || strings.Contains(name, "BACKUP") || strings.Contains(name, "AUDIT") {
			t.Errorf("the node gets %s=%s", name, value)
		}
	}
	if got := env["FENCEKV_STOP_WAIT"]; got != "0s" {
		t.Errorf("the node waits for %s", got)
	}
	for _, arg := range args {
		if strings.HasSuffix(arg, "=") {
			t.Errorf("the node gets %s", arg)
		}
	}
}

// If this fails, a mistake in the values is installed, and may switch a protection off.
func TestChartRefuses(t *testing.T) {
	c := newChart(t)
	for values, text := range map[string]string{
		"replica: 5":                                       "replica",
		"replicas: 1":                                      "replicas",
		"encryption: {requierd: true}":                     "requierd",
		"encryption: {required: }":                         "required",
		"encryption: {required: 'no'}":                     "required",
		"resources: {limits: {memroy: 1Gi}}":               "memroy",
		"image: {tag: 1.10}":                               "tag",
		"backups: {recipients: }":                          "recipients",
		"backups: {recipients: ['']}":                      "recipients",
		"settings: {audit-log: /var/log/audit.log}":        "audit-log",
		"backups: {command: 'cp {} /mnt'}":                 "needs backups.recipients",
		"settings: {audit-lgo: '-'}":                       "audit-lgo",
		"settings: {audit-log: ' '}":                       "audit-log",
		"enabled: false":                                   "condition",
		"settings: {audit-log: '-', audit-reads: 'a/ b/'}": "audit-reads",
		"settings: {audit-log: '-', audit-reads: []}":      "audit-reads",
		"settings: {audit-log: null, audit-reads: [a/]}":   "no log to write to",
		"settings: {encryption-key-file: ''}":              "encryption-key-file",
		"tls: {certManager: {enabled: true}}":              "issuerRef.name",
		"podLabels: {app.kubernetes.io/name: shop}":        "podLabels",
		"service: {type: ExternalName}":                    "type",
		"serviceAccount: {annotations: {role: backups}}":   "serviceAccount.create",
		"settings: {pprof: 'localhost:8700'}":              "pprof",
		"tls: {certManager: {privateKey: {size: 2048}}}":   "size",
		"stopWaitSeconds: -1":                              "stopWaitSeconds",
		"name: kv.shop":                                    "can't name a Service",
	} {
		_, err := c.try("kv", "staging", values)
		if err == nil || !strings.Contains(strings.SplitN(err.Error(), "\n", 2)[1], text) {
			t.Errorf("%s: want an error with %q, got %v", values, text, err)
		}
	}
}

// If this fails, clients refuse cert-manager's certificate, its issuer can make administrators, or
// the alerts don't see the nodes.
func TestChartForOperators(t *testing.T) {
	m, files := newChart(t).render(`
tls: {hosts: [kv.example, 192.0.2.7], certManager: {enabled: true, issuerRef: {name: company}}}
serviceMonitor: {enabled: true}`)
	var certificate, monitor struct {
		Spec struct {
			SecretName  string
			DNSNames    []string
			IPAddresses []string
			Selector    struct{ MatchLabels labels.Set }
			Endpoints   []struct {
				Relabelings []struct{ TargetLabel, Replacement string }
			}
		}
	}
	check(t, yaml.Unmarshal([]byte(files["certificate.yaml"]), &certificate))
	check(t, yaml.Unmarshal([]byte(files["service-monitor.yaml"]), &monitor))

	o := newOperator(t, "kubernetes")
	m.apply(t, o.run(o.dir+"/setup.sh --name kv --namespace staging --host kv.example --host 192.0.2.7"))
	want := parseCertificate(t, string(m.secrets[certificate.Spec.SecretName]["tls.crt"])).DNSNames
	if diff := cmp.Diff(want, slices.Sorted(slices.Values(certificate.Spec.DNSNames))); diff != "" {
		t.Errorf("names (-setup.sh +Certificate):\n%s", diff)
	}
	if diff := cmp.Diff([]string{"192.0.2.7"}, certificate.Spec.IPAddresses); diff != "" {
		t.Errorf("addresses (-want +got):\n%s", diff)
	}
	if strings.Contains(files["statefulset.yaml"], "--tls-client-ca") {
		t.Error("the nodes trust client certificates from cert-manager's issuer")
	}
	for name, service := range m.services {
		if monitor.Spec.Selector.MatchLabels.AsSelector().Matches(labels.Set(service.Labels)) != service.Spec.PublishNotReadyAddresses {
			t.Errorf("the ServiceMonitor must select just the Service that has all pods. It is wrong for %s", name)
		}
	}
	got := map[string]string{}
	for _, rule := range monitor.Spec.Endpoints[0].Relabelings {
		got[rule.TargetLabel] = rule.Replacement
	}
	if diff := cmp.Diff(map[string]string{"job": "fencekv", "cluster": "kv.staging", "instance": ""}, got); diff != "" {
		t.Errorf("labels (-want +got):\n%s", diff)
	}
}

// If this fails, the chart refuses a setting of the node, or installs the image of another release.
func TestChartKeepsUp(t *testing.T) {
	var schema struct {
		Properties struct {
			Settings struct{ Properties map[string]any }
		}
	}
	check(t, yaml.Unmarshal([]byte(readFile(t, machine.Path(t, "deploy/helm/values.schema.json"))), &schema))
	// The chart has other values for these, or they can't be the same for all pods.
	got := strings.Fields(`config name data encryption-key-file http tls-cert tls-key tls-ca insecure-allow-plaintext
		raft advertise-http advertise-raft allow-hosts peer-cert peer-ca peers join role join-secret-file admin-secret-file
		backup-dir backup-interval backup-keep backup-command backup-recipient stop-wait`)
	for name := range schema.Properties.Settings.Properties {
		got = append(got, name)
	}
	var want []string
	reference := readFile(t, machine.Path(t, "docs/reference/settings.md"))
	for _, match := range regexp.MustCompile("(?m)^\\| `--([a-z-]+)").FindAllStringSubmatch(reference, -1) {
		want = append(want, match[1])
	}
	slices.Sort(want)
	slices.Sort(got)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("settings (-node +values.schema.json):\n%s", diff)
	}

	var about struct{ Version, AppVersion string }
	check(t, yaml.Unmarshal([]byte(readFile(t, machine.Path(t, "deploy/helm/Chart.yaml"))), &about))
	if about.Version != version.Number || about.AppVersion != version.Number {
		t.Errorf("Chart.yaml has %+v, want %s", about, version.Number)
	}
}
