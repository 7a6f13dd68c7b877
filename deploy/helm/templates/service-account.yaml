{{- $account := .Values.serviceAccount | default dict -}}
{{- if $account.create -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "fencekv.metadataWith" (list . (include "fencekv.serviceAccount" .) $account.annotations) | nindent 2 }}
automountServiceAccountToken: false
{{- else if $account.annotations -}}
{{- fail "serviceAccount.annotations needs serviceAccount.create. Annotate an existing account yourself" -}}
{{- end }}
