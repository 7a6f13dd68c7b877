{{/* A node has the name of its pod: this, a dash and a number. serve accepts 32 characters. */}}
{{- define "fencekv.name" -}}
{{- $name := .Values.name | default .Release.Name -}}
{{- $longest := sub 31 (sub .Values.replicas 1 | toString | len) -}}
{{- if or (gt (len $name) $longest) (not (regexMatch "^[a-z]([a-z0-9-]*[a-z0-9])?$" $name)) -}}
{{- fail (printf "%q can't name a Service and its nodes. Set the value name to at most %d lowercase letters, digits and dashes, with a letter first" $name $longest) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{/*
What is probably a mistake, but can't be refused, or nothing. Helm hides the notes of a subchart, and
helm template shows none, so the Service also has this as an annotation.
*/}}
{{- define "fencekv.warning" -}}
{{- list (include "fencekv.subchartWarning" .) (include "fencekv.memoryWarning" .) | compact | join "\n" -}}
{{- end -}}

{{- define "fencekv.subchartWarning" -}}
{{- if eq (toString .Values.enabled) "false" -}}
  {{- print "The value enabled is false, but fencekv is installed. It takes effect only as the condition of a dependency in the parent's Chart.yaml." -}}
{{- else if and (contains "/charts/" .Template.BasePath) (not .Values.name) -}}
  {{- printf "fencekv is a subchart without a name, so its Service is called %s like the release, and selects all pods with the label app.kubernetes.io/name=%s, even the application's. " .Release.Name .Release.Name -}}
  {{- printf "Set the value name before the first install. Later, any name but %s starts a new, empty cluster." .Release.Name -}}
{{- end -}}
{{- end -}}

{{/* The only label that selects the pods. A StatefulSet's selector can never change. */}}
{{- define "fencekv.label" -}}
app.kubernetes.io/name: {{ include "fencekv.name" . | toYaml }}
{{- end -}}

{{- define "fencekv.metadata" -}}
name: {{ include "fencekv.name" . | toYaml }}
namespace: {{ toYaml .Release.Namespace }}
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

{{/* The node's settings as environment variables. None of them is empty. */}}
{{- define "fencekv.settings" -}}
{{- include "fencekv.checkLimits" . -}}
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
