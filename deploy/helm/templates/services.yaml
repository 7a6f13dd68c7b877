{{- $service := .Values.service | default dict -}}
{{- $name := include "fencekv.name" . -}}
# Clients connect here, and reach a node that is ready.
apiVersion: v1
kind: Service
metadata:
  {{- include "fencekv.metadataWith" (list . $name $service.annotations) | nindent 2 }}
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
  {{- include "fencekv.metadataWith" (list . (print $name "-peers") dict) | nindent 2 }}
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
