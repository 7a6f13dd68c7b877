# Generated from ../helm. To change it for everybody, change the chart, and run this in test/deploy:
# go test ./containers -run TestChartGivesManifests -write-manifests

# Nodes with TLS and access control. setup.sh makes the Secrets. See docs/setup/kubernetes.md.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: fencekv
  namespace: fencekv
  annotations:
    checksum/pods: bf7dc678d702ac532e61867ec22f1b01aa37347375a45d2e83853ecbe8bfa55e
spec:
  replicas: 3
  serviceName: fencekv-peers
  podManagementPolicy: Parallel # no node becomes ready alone
  updateStrategy: {} # RollingUpdate. With that type alone, a deleted pod can return with the old values
  selector:
    matchLabels:
      app.kubernetes.io/name: fencekv
  template:
    metadata:
      labels:
        app.kubernetes.io/name: fencekv
      annotations:
        # Helm restarts the pods when this changes. After you edit the ConfigMap, do that yourself.
        checksum/settings: "e08da37fff14eb6c7a0e72a72e1694f01557364952d58266ee8a83cb995716d2"
        fencekv.io/help: >-
          This pod needs the Secret fencekv-key. If the cluster has always run without it, don't
          make it. Apply the overlay deploy/kubernetes-plain, or with Helm set encryption.required to false.
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false # their variables would begin with FENCEKV_, like the settings
      terminationGracePeriodSeconds: 355 # preStop, FENCEKV_STOP_WAIT, then a leader hands over and stops
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app.kubernetes.io/name: fencekv
            topologyKey: kubernetes.io/hostname
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: fencekv
      containers:
        - name: fencekv
          image: registry.example/fencekv:VERSION
          args:
            - serve
            - --name=$(POD_NAME)
            # A subdirectory, because the top of the volume belongs to root.
            - --data=/data/node
            - --http=:8700
            - --raft=:8701
            - --advertise-http=https://$(POD_NAME).fencekv-peers.fencekv.svc:8700
            - --advertise-raft=$(POD_NAME).fencekv-peers.fencekv.svc:8701
            - --allow-hosts=fencekv,fencekv.fencekv,fencekv.fencekv.svc,fencekv.fencekv.svc.cluster.local
            - --allow-hosts=$(POD_IP) # for Prometheus
            - --tls-cert=/tls/tls.crt
            - --tls-key=/tls/tls.key
            - --tls-ca=/tls/ca.crt
            - --tls-client-ca=/tls/ca.crt
            - --admin-secret-file=/admin/admin.secret
          envFrom:
            - configMapRef: {name: fencekv}
            # Exists only while you add or replace a node. It overrides the ConfigMap.
            - secretRef: {name: fencekv-join, optional: true}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: POD_IP
              valueFrom:
                fieldRef: {fieldPath: status.podIP}
            - {name: FENCEKV_ENCRYPTION_KEY_FILE, value: /key/data.key}
            # Updates ignore the disruption budget, so a node waits while the majority needs it.
            - {name: FENCEKV_STOP_WAIT, value: 300s}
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
              sleep: {seconds: 10}
          startupProbe: # a large store takes time to load
            httpGet: {scheme: HTTPS, port: https, path: /healthz}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 300
            terminationGracePeriodSeconds: 55
          livenessProbe: # not /readyz, because a restart does not bring a majority back
            httpGet: {scheme: HTTPS, port: https, path: /healthz}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
            terminationGracePeriodSeconds: 55 # a node that hangs gets no time to wait
          readinessProbe:
            httpGet: {scheme: HTTPS, port: https, path: /readyz}
            # Lets DNS caches forget a pod's old address before the next pod stops. Evictions ignore
            # minReadySeconds, and so do Parallel updates before Kubernetes 1.34.
            initialDelaySeconds: 30
            periodSeconds: 3
            timeoutSeconds: 3
            failureThreshold: 3
          resources: # no CPU limit, because a throttled leader misses heartbeats
            limits:
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 2Gi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tls, mountPath: /tls, readOnly: true}
            - {name: admin, mountPath: /admin, readOnly: true}
            - {name: key, mountPath: /key, readOnly: true}
      volumes:
        - name: tls
          secret: {secretName: fencekv-tls, defaultMode: 0440}
        - name: admin
          secret: {secretName: fencekv-admin, defaultMode: 0440}
        - name: key
          secret: {secretName: fencekv-key, defaultMode: 0440, optional: false}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
