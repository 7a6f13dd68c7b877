{{/*
What the chart does about a StatefulSet that exists. Without a cluster, as in helm template and
Argo CD, lookup finds nothing and all is allowed.
*/}}

{{/* Takes the chart and an object. Gives "true" if that belongs to the release, or nothing. */}}
{{- define "fencekv.isOwn" -}}
{{- $owner := index . 1 | dig "metadata" "annotations" "meta.helm.sh/release-name" "" -}}
{{- if eq $owner (index . 0).Release.Name -}}true{{- end -}}
{{- end -}}

{{/* Gives "true" while the release takes over a StatefulSet, as from the manifests, or nothing. */}}
{{- define "fencekv.isAdopting" -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "fencekv.name" .) -}}
  {{- if not (include "fencekv.isOwn" (list $ .)) -}}true{{- end -}}
{{- end -}}
{{- end -}}

{{- define "fencekv.checkExisting" -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "fencekv.name" .) -}}
  {{- include "fencekv.checkKey" (list $ .) -}}
  {{- include "fencekv.checkReplicas" (list $ .) -}}
{{- else -}}
  {{- if .Release.IsUpgrade -}}
    {{- include "fencekv.checkRename" . -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{/* Takes the chart and the StatefulSet. Refuses to demand a key from pods that run without one. */}}
{{- define "fencekv.checkKey" -}}
{{- $chart := index . 0 -}}
{{- $set := index . 1 -}}
{{- $mayBePlain := true -}}
{{- range $set.spec.template.spec.volumes -}}
  {{- if eq .name "key" -}}
    {{- $mayBePlain = dig "secret" "optional" false . -}}
  {{- end -}}
{{- end -}}
{{- if and $chart.Values.encryption.required $mayBePlain (dig "status" "readyReplicas" 0 $set) -}}
  {{- $secret := include "fencekv.keySecret" $chart -}}
  {{- if not (lookup "v1" "Secret" $chart.Release.Namespace $secret) -}}
    {{- fail (printf "The pods run without the Secret %s, and none would start after this upgrade. If the cluster is plain, set the value encryption.required: false. Its nodes refuse a key until you replace them, see docs/setup/kubernetes.md" $secret) -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{/* Takes the chart and the StatefulSet. Each ready pod is a member, and stays one when it is deleted. */}}
{{- define "fencekv.checkReplicas" -}}
{{- $replicas := (index . 0).Values.replicas | int64 -}}
{{- $members := index . 1 | dig "status" "readyReplicas" 0 | int64 -}}
{{- if le $replicas (div $members 2) -}}
  {{- fail (printf "%d pods are no majority of the %d members. Run fencekv members remove for the last pod, lower replicas by one, and repeat that" $replicas $members) -}}
{{- end -}}
{{- end -}}

{{/*
Refuses a new name, for which Helm would delete the cluster and start an empty one. A parent may have
this chart several times. Up to 0.11.0 their StatefulSets don't say which of them they belong to.
*/}}
{{- define "fencekv.checkRename" -}}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items -}}
  {{- $name := .metadata.name -}}
  {{- $isStore := and (eq (first .spec.template.spec.containers).name "fencekv") (eq (dig "spec" "serviceName" "" .) (print $name "-peers")) -}}
  {{- $subchart := dig "metadata" "annotations" "fencekv.io/subchart" $.Chart.Name . -}}
  {{- if and $isStore (eq $subchart $.Chart.Name) (include "fencekv.isOwn" (list $ .)) -}}
    {{- fail (printf "This release has the cluster %s, and the name %s would start an empty one. To keep the data, set name to %[1]s. To replace the cluster, delete its StatefulSet first. To add a second one, first upgrade without it" $name (include "fencekv.name" $)) -}}
  {{- end -}}
{{- end -}}
{{- end -}}
