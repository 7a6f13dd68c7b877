{{- $service := .Values.service | default dict -}}
{{- $annotations := $service.annotations | default dict | deepCopy -}}
{{- with include "fencekv.warning" . -}}
  {{- $_ := set $annotations "fencekv.io/warning" . -}}
{{- end -}}
# Clients connect here, and reach a node that is ready.
apiVersion: v1
kind: Service
metadata:
  {{- include "fencekv.metadata" . | nindent 2 }}
  {{- with $annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- with $service.type }}
  type: {{ . }}
  {{- end }}
  selector:
    {{ include "fencekv.label" . }}
  ports:
    - {name: https, port: 8700, targetPort: https}
---
# Gives each pod its DNS name. The nodes must find each other before they can become ready.
# With publishNotReadyAddresses, a terminating pod also keeps its name.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "fencekv.name" . }}-peers
  namespace: {{ toYaml .Release.Namespace }}
  labels:
    {{ include "fencekv.label" . }}
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{ include "fencekv.label" . }}
  ports:
    - {name: https, port: 8700, targetPort: https}
    - {name: raft, port: 8701, targetPort: raft}
