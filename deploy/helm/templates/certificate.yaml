{{- if .Values.tls.certManager.enabled -}}
{{- $_ := required "tls.certManager.issuerRef.name is missing" .Values.tls.certManager.issuerRef.name -}}
{{- $key := merge (.Values.tls.certManager.privateKey | default dict | deepCopy) (dict "algorithm" "ECDSA") -}}
{{- with get (dict "ECDSA" 256 "RSA" 2048) $key.algorithm -}}
  {{- $key = merge $key (dict "size" .) -}}
{{- end -}}
{{- $names := list -}}
{{- $addresses := list -}}
{{- range include "fencekv.hosts" . | splitList "," -}}
  {{- if regexMatch `^\d+(\.\d+){3}$` . -}}
    {{- $addresses = append $addresses . -}}
  {{- else -}}
    {{- $names = append $names . -}}
  {{- end -}}
{{- end -}}
# All pods share this certificate. It is only for clients: between nodes, each one has its own key.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "fencekv.metadata" . | nindent 2 }}
spec:
  secretName: {{ include "fencekv.tlsSecret" . }}
  issuerRef:
    {{- toYaml .Values.tls.certManager.issuerRef | nindent 4 }}
  {{- with .Values.tls.certManager.commonName }}
  commonName: {{ toJson . }}
  {{- end }}
  dnsNames:
    {{- toYaml $names | nindent 4 }}
    - "*.{{ include "fencekv.podDomain" . }}"
    - localhost # for kubectl exec and port-forward
  {{- with $addresses }}
  ipAddresses:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  # Renew it before doctor warns, which is 30 days before its end.
  duration: 2160h
  renewBefore: 1080h
  privateKey:
    {{- toYaml $key | nindent 4 }}
  usages: [digital signature, {{ if eq $key.algorithm "RSA" }}key encipherment, {{ end }}server auth]
{{- end }}
