{{/*
Refuses an upgrade whose first restart would end the majority. Takes the chart and the checksum of
the new pods. Without a cluster, as in helm template, lookup finds nothing and all is allowed.

Kubernetes replaces the last pod first, whatever the state of the others, and then waits until it is
ready. So an upgrade is safe if that pod is down anyway, as it is after a mistake in the values.

maxUnavailable is no way out. It already is 1 where its feature gate is on, and elsewhere the API
server drops it. Neither is OrderedReady: the policy can't change, and no node becomes ready alone.
*/}}
{{- define "fencekv.checkUpgrade" -}}
{{- $chart := index . 0 -}}
{{- $checksum := index . 1 -}}
{{- $name := include "fencekv.name" $chart -}}
{{- with lookup "apps/v1" "StatefulSet" $chart.Release.Namespace $name -}}
  {{- $changes := ne $checksum (dig "metadata" "annotations" "checksum/pods" "" .) -}}
  {{- $restarts := or $changes (eq .spec.updateStrategy.type "OnDelete") -}}
  {{- $pods := min .spec.replicas $chart.Values.replicas -}}
  {{- $majority := div $pods 2 | add1 -}}
  {{- /* Helm may have no right to read pods, so it does that only when it must. */ -}}
  {{- if and $restarts (eq (dig "status" "readyReplicas" 0 . | int64) $majority) -}}
    {{- $down := list -}}
    {{- range until (int $pods) -}}
      {{- $pod := printf "%s-%d" $name . -}}
      {{- if not (lookup "v1" "Pod" $chart.Release.Namespace $pod | include "fencekv.isReady") -}}
        {{- $down = append $down $pod -}}
      {{- end -}}
    {{- end -}}
    {{- $last := printf "%s-%d" $name (sub $pods 1) -}}
    {{- if and $down (not (has $last $down)) -}}
      {{- $flag := hasPrefix "v3." $chart.Capabilities.HelmVersion.Version | ternary "" " and --server-side=false" -}}
      {{- fail (printf "This upgrade would restart %s, and the cluster would lose its majority. Not ready: %s. Upgrade when all pods are ready. If a pod needs the new values for that, upgrade with the value updateStrategy: OnDelete%s, and delete that pod. Once it is ready, go back to RollingUpdate" $last (join ", " $down) $flag) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{/* Takes a pod, which may be empty. Gives "true" or nothing. */}}
{{- define "fencekv.isReady" -}}
{{- range dig "status" "conditions" list . -}}
  {{- if and (eq .type "Ready") (eq .status "True") -}}true{{- end -}}
{{- end -}}
{{- end -}}

{{/*
Takes the chart and the type. Gives the fields of updateStrategy.

Without the field rollingUpdate, a deleted pod can return with the old values. It is empty so that an
operator's partition stays. It is here because server-side apply, as in Helm 4, can only remove a field
that it has set, and OnDelete forbids this one.

A switch to server-side apply removes the empty field once, and Kubernetes puts it back only if the type
is missing too. So RollingUpdate, which is the default, is named only to replace another type.
*/}}
{{- define "fencekv.strategy" -}}
{{- $chart := index . 0 -}}
{{- $existing := lookup "apps/v1" "StatefulSet" $chart.Release.Namespace (include "fencekv.name" $chart) -}}
{{- if eq (index . 1) "OnDelete" }}
type: OnDelete
  {{- if include "fencekv.isAdopting" $chart }}
rollingUpdate: null
  {{- end }}
{{- else }}
  {{- if eq (dig "spec" "updateStrategy" "type" "" $existing) "OnDelete" }}
type: RollingUpdate
  {{- end }}
rollingUpdate: {}
{{- end }}
{{- end -}}
