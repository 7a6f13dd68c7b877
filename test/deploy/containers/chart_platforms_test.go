//go:build linux

package containers

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/util/yaml"

	"github.com/fencekv/fencekv/test/deploy/machine"
)

// firstChartRelease is the commit of 0.6.0.
const firstChartRelease = "0e980f88"

// copied returns a copy of the chart that the test may change.
func (c chart) copied() chart {
	dir := filepath.Join(c.t.TempDir(), "fencekv")
	check(c.t, os.CopyFS(dir, os.DirFS(c.dir)))
	c.dir = dir
	return c
}

// released returns the chart of 0.6.0.
func (c chart) released() chart {
	machine.NeedTools(c.t, "git", "tar")
	archive := filepath.Join(c.t.TempDir(), "chart.tar")
	machine.Run(c.t, "git", "-C", machine.Path(c.t, "."), "archive", "--output", archive, firstChartRelease+":deploy/helm")
	c.dir = c.t.TempDir()
	machine.Run(c.t, "tar", "-xf", archive, "-C", c.dir)
	return c
}

// inParent returns the chart of an application that has c as a subchart, and no objects itself.
func (c chart) inParent() chart {
	dir := c.t.TempDir()
	check(c.t, os.CopyFS(filepath.Join(dir, "charts/fencekv"), os.DirFS(c.dir)))
	for name, text := range map[string]string{
		"Chart.yaml": "{apiVersion: v2, name: shop, version: 1.0.0, " +
			"dependencies: [{name: fencekv, version: '*', condition: fencekv.enabled}]}",
		"values.yaml": "{global: {team: shop}, fencekv: {image: {repository: registry.example/fencekv}}}",
	} {
		check(c.t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	c.dir = dir
	return c
}

// objects returns what the release kv has, by kind and name.
func (c chart) objects(values string) map[string]any {
	c.t.Helper()
	files, err := c.try("kv", "staging", values)
	check(c.t, err)
	return byKindAndName(c.t, slices.Collect(maps.Values(files))...)
}

func byKindAndName(t *testing.T, files ...string) map[string]any {
	all := map[string]any{}
	for _, text := range files {
		for document := range strings.SplitSeq(text, "\n---\n") {
			object := parseYAML(t, document)
			all[field(object, "kind").(string)+"/"+field(object, "metadata name").(string)] = object
		}
	}
	return all
}

func parseYAML(t *testing.T, text string) (value any) {
	t.Helper()
	check(t, yaml.Unmarshal([]byte(text), &value))
	return value
}

// field follows a path of keys with spaces between them, and enters the first item of each list on
// the way. It returns nil if there is no such field.
func field(value any, path string) any {
	for key := range strings.FieldsSeq(path) {
		if list, ok := value.([]any); ok {
			value = list[0]
		}
		mapping, _ := value.(map[string]any)
		value = mapping[key]
	}
	return value
}

// checkFields compares fields with YAML texts.
func checkFields(t *testing.T, objects map[string]any, want map[string]string) {
	t.Helper()
	for path, text := range want {
		if diff := cmp.Diff(parseYAML(t, text), field(objects, path)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", path, diff)
		}
	}
}

// If this fails, an upgrade is refused by Kubernetes, loses its volumes, or runs with other rights.
func TestChartKeepsReleasedObjects(t *testing.T) {
	c := newChart(t)
	old := c.released()
	// With --reuse-values, Helm takes the defaults from the installed chart.
	reused := c.copied()
	check(t, os.WriteFile(filepath.Join(reused.dir, "values.yaml"), []byte(readFile(t, filepath.Join(old.dir, "values.yaml"))), 0o644))
	for _, values := range []string{
		"{image: {tag: same}, settings: {audit-log: '-'}}",
		`
name: ` + strings.Repeat("a", 30) + `
image: {tag: same, pullSecrets: [pull]}
replicas: 5
storage: {size: 50Gi, className: fast}
tls: {hosts: [kv.example], certManager: {enabled: true, issuerRef: {name: company}}}
encryption: {required: false}
backups: {enabled: false, interval: 1ms}
resources: {limits: {memory: 7Ti}}
settings: {max-size: 900GiB, raft-rtt: 20ms, audit-log: /data/audit.log}
secretFiles: [sign-on]
serviceMonitor: {enabled: true}
separateMachines: false
podAnnotations: {team: "1"}`,
	} {
		want := old.objects(values)
		for how, now := range map[string]chart{"new defaults": c, "--reuse-values": reused} {
			if diff := cmp.Diff(want, withoutAdditions(t, now.objects(values))); diff != "" {
				t.Errorf("%s\nwith %s (-0.6.0 +now):\n%s", values, how, diff)
			}
		}
	}

	// A subchart that had no name gets that of its release.
	const nested = "fencekv: {image: {tag: same}, settings: {audit-log: '-'}, name: %q}"
	got := withoutAdditions(t, c.inParent().objects(fmt.Sprintf(nested, "kv")))
	if diff := cmp.Diff(old.inParent().objects(fmt.Sprintf(nested, "")), got); diff != "" {
		t.Errorf("as a subchart (-0.6.0 +now):\n%s", diff)
	}
}

// withoutAdditions removes the annotations, and what keeps the majority or repairs a pod in an upgrade.
// Kubernetes lets all of these fields change.
func withoutAdditions(t *testing.T, objects map[string]any) map[string]any {
	const grace = "terminationGracePeriodSeconds"
	for _, object := range objects {
		metadata := field(object, "metadata").(map[string]any)
		annotations, _ := metadata["annotations"].(map[string]any)
		delete(annotations, "fencekv.io/subchart")
		delete(annotations, "checksum/pods")
		if len(annotations) == 0 {
			delete(metadata, "annotations")
		}
		pod, ok := field(object, "spec template spec").(map[string]any)
		if !ok {
			continue
		}
		delete(field(object, "spec template metadata annotations").(map[string]any), "fencekv.io/help")
		checkFields(t, object.(map[string]any), map[string]string{"spec updateStrategy": "rollingUpdate: {}"})
		field(object, "spec").(map[string]any)["updateStrategy"] = map[string]any{"type": "RollingUpdate"} // the default
		checkFields(t, pod, map[string]string{grace: "355"})
		node := pod["containers"].([]any)[0].(map[string]any)
		pod[grace] = field(node, "livenessProbe "+grace)
		delete(node["livenessProbe"].(map[string]any), grace)
		delete(node["startupProbe"].(map[string]any), grace)
		node["env"] = slices.DeleteFunc(node["env"].([]any), func(v any) bool { return field(v, "name") == "FENCEKV_STOP_WAIT" })
	}
	return objects
}

// If this fails, an application can't switch the store off, or shares its name and labels unawares.
func TestChartAsSubchart(t *testing.T) {
	parent := newChart(t).inParent()
	if left := parent.objects("fencekv: {enabled: false}"); len(left) != 0 {
		t.Errorf("a subchart that is off has %v", left)
	}
	if _, err := parent.try("kv", "staging", "fencekv: {enabled: true}"); !strings.Contains(fmt.Sprint(err), "set name to kv") {
		t.Errorf("want a refusal of a subchart without a name, got %v", err)
	}
	checkFields(t, parent.objects("fencekv: {enabled: true, name: store}"), map[string]string{
		"Service/store spec selector": "app.kubernetes.io/name: store",
	})
}

// If this fails, a platform that demands one of these fields admits no pod, or issues no certificate.
func TestChartForPlatforms(t *testing.T) {
	const (
		pod    = "StatefulSet/kv spec template spec "
		values = `
podSecurityContext: {runAsUser: 1000680000, runAsGroup: null}
securityContext: {readOnlyRootFilesystem: false}
serviceAccount: {create: true, annotations: {role: backups}}
podLabels: {team: "1"}
affinity:
  nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, preference: {}}]}
  podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: rack}]}
service: {type: LoadBalancer, annotations: {internal: "true"}}
tls: {certManager: {enabled: true, issuerRef: {name: company}, commonName: kv.example, privateKey: {algorithm: RSA}}}`
	)
	c := newChart(t)
	c.render(values) // refuses fields that Kubernetes doesn't know
	checkFields(t, c.objects(values), map[string]string{
		pod + "securityContext": "{runAsNonRoot: true, runAsUser: 1000680000, fsGroup: 65532, " +
			"fsGroupChangePolicy: OnRootMismatch, seccompProfile: {type: RuntimeDefault}}",
		pod + "containers securityContext": "{allowPrivilegeEscalation: false, readOnlyRootFilesystem: false, capabilities: {drop: [ALL]}}",
		pod + "serviceAccountName":         "kv",
		pod + "affinity nodeAffinity":      "preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, preference: {}}]",
		pod + "affinity podAntiAffinity": "requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: rack}, " +
			"{topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app.kubernetes.io/name: kv}}}]",
		"StatefulSet/kv spec template metadata labels": `{app.kubernetes.io/name: kv, team: "1"}`,
		"StatefulSet/kv spec selector matchLabels":     "app.kubernetes.io/name: kv",
		"ServiceAccount/kv metadata annotations":       "role: backups",
		"Service/kv spec type":                         "LoadBalancer",
		"Service/kv metadata annotations":              `internal: "true"`,
		"Service/kv-peers spec type":                   "null",
		"Certificate/kv spec commonName":               "kv.example",
		"Certificate/kv spec privateKey":               "{algorithm: RSA, size: 2048}",
		"Certificate/kv spec usages":                   "[digital signature, key encipherment, server auth]",
	})

	// OpenShift chooses the IDs itself. Helm treats a subchart's empty values differently.
	parent := c.inParent()
	checkFields(t, parent.objects("fencekv: {name: kv, podSecurityContext: {}, securityContext: {}, serviceAccount: {name: given}}"), map[string]string{
		pod + "securityContext":            "{}",
		pod + "containers securityContext": "{}",
		pod + "serviceAccountName":         "given",
		"ServiceAccount/given":             "null",
	})
	for _, objects := range []map[string]any{c.objects("podSecurityContext: null"), parent.objects("fencekv: {name: kv, podSecurityContext: null}")} {
		checkFields(t, objects, map[string]string{pod + "securityContext": "{}"})
	}
	withoutIDs := parent.objects("fencekv: {name: kv, podSecurityContext: {runAsUser: null, runAsGroup: null, fsGroup: null}}")
	for _, id := range []string{"runAsUser", "runAsGroup", "fsGroup"} {
		checkFields(t, withoutIDs, map[string]string{pod + "securityContext " + id: "null"})
	}
}
