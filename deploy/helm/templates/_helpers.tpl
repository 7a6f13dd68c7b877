{{/* A node has the name of its pod: this, a dash and a number. serve accepts 32 characters. */}}
{{- define "fencekv.name" -}}
{{- $name := .Values.name | default .Release.Name -}}
{{- $longest := sub 31 (sub .Values.replicas 1 | toString | len) -}}
{{- if or (gt (len $name) $longest) (not (regexMatch "^[a-z]([a-z0-9-]*[a-z0-9])?$" $name)) -}}
{{- fail (printf "%q can't name a Service and its nodes. Set the value name to at most %d lowercase letters, digits and dashes, with a letter first" $name $longest) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{/* Gives "true" or nothing. */}}
{{- define "fencekv.isSubchart" -}}
{{- if contains "/charts/" .Template.BasePath -}}true{{- end -}}
{{- end -}}

{{- define "fencekv.checkSubchart" -}}
{{- if eq (toString .Values.enabled) "false" -}}
  {{- fail "The value enabled is false, but fencekv would be installed. Make it the condition of the dependency in the parent's Chart.yaml, or remove it" -}}
{{- end -}}
{{- if and (include "fencekv.isSubchart" .) (not .Values.name) -}}
  {{- fail (printf "As a subchart, fencekv needs the value name, or its Service can select the application's pods. If it is installed already, set name to %s, because any other name would start an empty cluster. Otherwise choose one that the application doesn't use" .Release.Name) -}}
{{- end -}}
{{- end -}}

{{/* The only label that selects the pods. A StatefulSet's selector can never change. */}}
{{- define "fencekv.label" -}}
app.kubernetes.io/name: {{ include "fencekv.name" . | toYaml }}
{{- end -}}

{{/* The metadata of an object that has the chart's name, and no annotations of its own. */}}
{{- define "fencekv.metadata" -}}
{{- include "fencekv.metadataWith" (list . (include "fencekv.name" .) dict) -}}
{{- end -}}

{{/*
Takes the chart, and an object's name and annotations.

Even if a release has failed to adopt its objects, helm uninstall deletes them all. So the revision
that adopts them tells Helm to keep them.
*/}}
{{- define "fencekv.metadataWith" -}}
{{- $chart := index . 0 -}}
{{- $annotations := index . 2 | default dict | deepCopy -}}
{{- if include "fencekv.isAdopting" $chart -}}
  {{- $_ := set $annotations "helm.sh/resource-policy" "keep" -}}
{{- end -}}
name: {{ index . 1 | toYaml }}
namespace: {{ toYaml $chart.Release.Namespace }}
{{- with $annotations }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end -}}
{{- end -}}

{{/* A pod's DNS name is its own name, a dot and this. */}}
{{- define "fencekv.podDomain" -}}
{{ include "fencekv.name" . }}-peers.{{ .Release.Namespace }}.svc
{{- end -}}

{{/* The names of the Service for clients, with commas between them. setup.sh has the same. */}}
{{- define "fencekv.hosts" -}}
{{- $name := include "fencekv.name" . -}}
{{- $full := printf "%s.%s" $name .Release.Namespace -}}
{{- concat (list $name $full (print $full ".svc") (print $full ".svc.cluster.local")) .Values.tls.hosts | join "," -}}
{{- end -}}

{{- define "fencekv.tlsSecret" -}}
{{ .Values.tls.secret | default (print (include "fencekv.name" .) "-tls") | toYaml }}
{{- end -}}

{{- define "fencekv.keySecret" -}}
{{ .Values.encryption.secret | default (print (include "fencekv.name" .) "-key") }}
{{- end -}}

{{/* The node's settings as environment variables. None of them is empty. */}}
{{- define "fencekv.settings" -}}
{{- include "fencekv.checkLimits" . -}}
{{- include "fencekv.checkMemory" . -}}
{{- $settings := deepCopy .Values.settings -}}
{{- with .Values.backups -}}
  {{- if and .command (not .recipients) -}}
    {{- fail "backups.command needs backups.recipients, or its copies are plain or depend on the nodes' key. Make a key with: fencekv access new-key FILE" -}}
  {{- end -}}
  {{- if and .command (not .enabled) -}}
    {{- fail "backups.command has nothing to copy, because backups.enabled is false" -}}
  {{- end -}}
  {{- if .enabled -}}
    {{- range $flag, $value := dict "dir" "/data" "interval" .interval "keep" .keep "recipient" .recipients "command" .command -}}
      {{- if $value -}}
        {{- $_ := set $settings (print "backup-" $flag) $value -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- if and (hasKey $settings "audit-reads") (not (hasKey $settings "audit-log")) -}}
  {{- fail "settings.audit-reads has no log to write to. Add audit-log: \"-\" for the pod's log" -}}
{{- end -}}
{{- range $flag, $value := $settings -}}
  {{- if kindIs "slice" $value -}}
    {{- $value = join "," $value -}}
  {{- else if not (kindIs "string" $value) -}}
    {{- $value = toJson $value -}}{{/* toString would write a large number with an exponent */}}
  {{- end }}
FENCEKV_{{ $flag | upper | replace "-" "_" }}: {{ toJson $value }}
{{- end -}}
{{- end -}}
