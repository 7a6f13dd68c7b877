{{- $account := .Values.serviceAccount | default dict -}}
{{- if $account.create -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "fencekv.serviceAccount" . | toYaml }}
  namespace: {{ toYaml .Release.Namespace }}
  {{- with $account.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: false
{{- else if $account.annotations -}}
{{- fail "serviceAccount.annotations needs serviceAccount.create. Annotate an existing account yourself" -}}
{{- end }}
