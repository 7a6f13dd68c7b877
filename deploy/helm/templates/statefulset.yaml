{{- $name := include "fencekv.name" . -}}
{{- include "fencekv.checkSubchart" . -}}
{{- include "fencekv.checkExisting" . -}}
{{- $pod := include "fencekv.podTemplate" . -}}
{{- $checksum := fromYaml $pod | toJson | sha256sum -}}
{{- $strategy := .Values.updateStrategy | default "RollingUpdate" -}}
{{- if eq $strategy "RollingUpdate" -}}
  {{- include "fencekv.checkUpgrade" (list . $checksum) -}}
{{- end -}}
{{- /* By the checksum, the chart tells whether an upgrade restarts the pods. */ -}}
{{- $annotations := dict "checksum/pods" $checksum -}}
{{- if include "fencekv.isSubchart" . -}}
  {{- $_ := set $annotations "fencekv.io/subchart" .Chart.Name -}}
{{- end -}}
# Nodes with TLS and access control. setup.sh makes the Secrets. See docs/setup/kubernetes.md.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "fencekv.metadataWith" (list . $name $annotations) | nindent 2 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-peers
  podManagementPolicy: Parallel # no node becomes ready alone
  updateStrategy:
    {{- include "fencekv.strategy" (list . $strategy) | trim | nindent 4 }}
  selector:
    matchLabels:
      {{ include "fencekv.label" . }}
  template:
    {{- $pod }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ toYaml . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}

{{- define "fencekv.podTemplate" -}}
{{- $name := include "fencekv.name" . -}}
{{- $keySecret := include "fencekv.keySecret" . -}}
{{- /* A variable can't have both value and valueFrom. In an adoption, Helm removes only fields that are null. */ -}}
{{- $adopting := include "fencekv.isAdopting" . -}}
{{- /* With --reuse-values, an upgrade from 0.9.0 lacks this value. */ -}}
{{- $stopWait := hasKey .Values "stopWaitSeconds" | ternary .Values.stopWaitSeconds 300 | int -}}
{{- $stopTime := add .Values.stopDelaySeconds 45 }}
    metadata:
      labels:
        {{ include "fencekv.label" . }}
        {{- with .Values.podLabels }}
        {{- if hasKey . "app.kubernetes.io/name" }}
        {{- fail "podLabels can't change app.kubernetes.io/name, which selects the pods. It is the value name" }}
        {{- end }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        # Helm restarts the pods when this changes. After you edit the ConfigMap, do that yourself.
        checksum/settings: {{ include "fencekv.settings" . | sha256sum | quote }}
        {{- if .Values.encryption.required }}
        {{- /* kubectl describe shows this with the event of a pod that waits for the Secret. */}}
        fencekv.io/help: >-
          This pod needs the Secret {{ $keySecret }}. If the cluster has always run without it, don't
          make it. Apply the overlay deploy/kubernetes-plain, or with Helm set encryption.required to false.
        {{- end }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- with include "fencekv.serviceAccount" . }}
      serviceAccountName: {{ toYaml . }}
      {{- end }}
      automountServiceAccountToken: false
      enableServiceLinks: false # their variables would begin with FENCEKV_, like the settings
      terminationGracePeriodSeconds: {{ add $stopTime $stopWait }} # preStop, FENCEKV_STOP_WAIT, then a leader hands over and stops
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ toYaml . }}
      {{- end }}
      securityContext:
        {{- include "fencekv.podSecurityContext" . | nindent 8 }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ toYaml . }}
        {{- end }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with include "fencekv.affinity" . }}
      affinity:
        {{- . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{ include "fencekv.label" . }}
      containers:
        - name: fencekv
          image: {{ required "image.repository is missing. Build the image, push it to your registry, and name it there" .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
          args:
            - serve
            - --name=$(POD_NAME)
            # A subdirectory, because the top of the volume belongs to root.
            - --data=/data/node
            - --http=:8700
            - --raft=:8701
            - --advertise-http=https://$(POD_NAME).{{ include "fencekv.podDomain" . }}:8700
            - --advertise-raft=$(POD_NAME).{{ include "fencekv.podDomain" . }}:8701
            - --allow-hosts={{ include "fencekv.hosts" . }}
            - --allow-hosts=$(POD_IP) # for Prometheus
            - --tls-cert=/tls/tls.crt
            - --tls-key=/tls/tls.key
            - --tls-ca=/tls/ca.crt
            {{- /* Others may get certificates from cert-manager's issuer, also in the name of admin. */}}
            {{- if not (or .Values.tls.certManager.enabled (hasKey .Values.settings "tls-client-ca")) }}
            - --tls-client-ca=/tls/ca.crt
            {{- end }}
            - --admin-secret-file=/admin/admin.secret
          envFrom:
            - configMapRef: {name: {{ toYaml $name }}}
            {{- range .Values.secretEnv }}
            - secretRef: {name: {{ toYaml . }}}
            {{- end }}
            # Exists only while you add or replace a node. It overrides the ConfigMap.
            - secretRef: {name: {{ $name }}-join, optional: true}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: POD_IP
              valueFrom:
                fieldRef: {fieldPath: status.podIP}
            {{- if .Values.encryption.required }}
            - {name: FENCEKV_ENCRYPTION_KEY_FILE, value: /key/data.key{{ if $adopting }}, valueFrom: null{{ end }}}
            {{- else }}
            # Set only if you have made the Secret. A node whose data is plain refuses a key.
            - name: FENCEKV_ENCRYPTION_KEY_FILE
              {{- if $adopting }}
              value: null
              {{- end }}
              valueFrom:
                secretKeyRef: {name: {{ toYaml $keySecret }}, key: path, optional: true}
            {{- end }}
            # Updates ignore the disruption budget, so a node waits while the majority needs it.
            - {name: FENCEKV_STOP_WAIT, value: {{ $stopWait }}s}
            # For commands in kubectl exec.
            - {name: FENCEKV_ADDR, value: "https://localhost:8700"}
            - {name: FENCEKV_CACERT, value: /tls/ca.crt}
          ports:
            - {name: https, containerPort: 8700}
            - {name: raft, containerPort: 8701}
          lifecycle:
            # The Service sends new connections until every machine has heard that the pod ends.
            # The kubelet itself sleeps, so the image needs no shell.
            preStop:
              sleep: {seconds: {{ .Values.stopDelaySeconds }}}
          startupProbe: # a large store takes time to load
            httpGet: {scheme: HTTPS, port: https, path: /healthz}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 300
            terminationGracePeriodSeconds: {{ $stopTime }}
          livenessProbe: # not /readyz, because a restart does not bring a majority back
            httpGet: {scheme: HTTPS, port: https, path: /healthz}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
            terminationGracePeriodSeconds: {{ $stopTime }} # a node that hangs gets no time to wait
          readinessProbe:
            httpGet: {scheme: HTTPS, port: https, path: /readyz}
            # Lets DNS caches forget a pod's old address before the next pod stops. Evictions ignore
            # minReadySeconds, and so do Parallel updates before Kubernetes 1.34.
            initialDelaySeconds: 30
            periodSeconds: 3
            timeoutSeconds: 3
            failureThreshold: 3
          resources: # no CPU limit, because a throttled leader misses heartbeats
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            {{- include "fencekv.securityContext" . | nindent 12 }}
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tls, mountPath: /tls, readOnly: true}
            - {name: admin, mountPath: /admin, readOnly: true}
            - {name: key, mountPath: /key, readOnly: true}
            {{- range $i, $secret := .Values.secretFiles }}
            - {name: secret-{{ $i }}, mountPath: /secrets/{{ $secret }}, readOnly: true}
            {{- end }}
      volumes:
        - name: tls
          secret: {secretName: {{ include "fencekv.tlsSecret" . }}, defaultMode: 0440}
        - name: admin
          secret: {secretName: {{ .Values.adminSecret | default (print $name "-admin") | toYaml }}, defaultMode: 0440}
        - name: key
          secret: {secretName: {{ toYaml $keySecret }}, defaultMode: 0440, optional: {{ not .Values.encryption.required }}}
        {{- range $i, $secret := .Values.secretFiles }}
        - name: secret-{{ $i }}
          secret: {secretName: {{ toYaml $secret }}, defaultMode: 0440}
        {{- end }}
{{- end }}
