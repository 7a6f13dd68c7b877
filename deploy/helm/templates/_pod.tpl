{{/*
The defaults of the security contexts are here, because Helm would merge those of values.yaml into
an empty value. With --reuse-values it would also lose them in an upgrade from 0.6.0.
*/}}
{{- define "fencekv.podSecurityContext" -}}
{{- $standard := dict
  "runAsNonRoot" true "runAsUser" 65532 "runAsGroup" 65532 "fsGroup" 65532
  "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault")
-}}
{{- include "fencekv.changedContext" (list $standard .Values "podSecurityContext") -}}
{{- end -}}

{{- define "fencekv.securityContext" -}}
{{- $standard := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) -}}
{{- include "fencekv.changedContext" (list $standard .Values "securityContext") -}}
{{- end -}}

{{/* Takes the default, the values and a key. A field replaces the default's, null removes it, and {} removes all. */}}
{{- define "fencekv.changedContext" -}}
{{- $context := index . 0 -}}
{{- $values := index . 1 -}}
{{- $key := index . 2 -}}
{{- if hasKey $values $key -}}
  {{- range $field, $value := get $values $key -}}
    {{- if kindIs "invalid" $value -}}
      {{- $context = omit $context $field -}}
    {{- else -}}
      {{- $_ := set $context $field $value -}}
    {{- end -}}
  {{- else -}}
    {{- $context = dict -}}
  {{- end -}}
{{- end -}}
{{- toYaml $context -}}
{{- end -}}

{{/* The pods' account, or nothing for the default one of the namespace. */}}
{{- define "fencekv.serviceAccount" -}}
{{- with .Values.serviceAccount -}}
  {{- if .name -}}
    {{- .name -}}
  {{- else if .create -}}
    {{- include "fencekv.name" $ -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{/* The value affinity together with the rule of separateMachines, or nothing without both. */}}
{{- define "fencekv.affinity" -}}
{{- $affinity := .Values.affinity | default dict | deepCopy -}}
{{- if .Values.separateMachines -}}
  {{- $required := "requiredDuringSchedulingIgnoredDuringExecution" -}}
  {{- $selector := dict "matchLabels" (include "fencekv.label" . | fromYaml) -}}
  {{- $rule := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector -}}
  {{- $apart := $affinity.podAntiAffinity | default dict -}}
  {{- $_ := set $apart $required (append (get $apart $required | default list) $rule) -}}
  {{- $_ = set $affinity "podAntiAffinity" $apart -}}
{{- end -}}
{{- with $affinity -}}
  {{- toYaml . -}}
{{- end -}}
{{- end -}}
