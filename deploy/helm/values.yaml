# docs/setup/kubernetes.md explains how to install the chart. It makes no Secret, so that every
# render gives the same result. NAME stands for the name below.

# The name of the objects and the pods, of at most 30 characters. Empty means that of the release.
# It can't change later. A subchart needs it. Choose one that the application doesn't use, or that of
# the release if you have installed the subchart without a name.
name: ""

# For "condition: fencekv.enabled" in a parent's Chart.yaml. A default would override its tags.
# enabled: true

image:
  repository: "" # required, such as registry.example/fencekv
  tag: "" # empty means the chart's version
  pullSecrets: [] # names

# The number of pods. Only the first install makes them members. Later, a new pod needs a join
# secret, and a member stays one until you run fencekv members remove.
replicas: 3

# Kubernetes refuses to change these later. To enlarge a volume, edit its claim.
storage:
  size: 10Gi
  className: "" # empty means the default class

# No CPU limit, because a throttled leader misses heartbeats.
resources:
  requests: {cpu: 500m, memory: 2Gi}
  limits: {memory: 2Gi}

# The existing Secret with admin.secret. Empty means NAME-admin.
adminSecret: ""

tls:
  secret: "" # has tls.crt, tls.key and ca.crt. Empty means NAME-tls
  hosts: [] # more DNS names or IPv4 addresses that clients use, such as a load balancer's
  certManager:
    enabled: false # let cert-manager write that Secret. Its issuer must fill in ca.crt
    issuerRef: {} # such as {name: company, kind: ClusterIssuer}
    commonName: "" # if the issuer demands one. Most want one of the DNS names, such as NAME
    # algorithm (ECDSA, RSA or Ed25519), size, encoding and rotationPolicy. Empty means ECDSA with
    # 256 bits, and RSA has 2048 by default. Browsers refuse Ed25519, so they couldn't open the console.
    privateKey: {}

encryption:
  secret: "" # has data.key. Empty means NAME-key
  # With true, no pod starts without the key. A plain cluster needs false. A node then encrypts only
  # if the Secret exists and has the entry path, with the value /key/data.key.
  required: true

# Each node keeps them on its volume, in /data. A pod can write nowhere else.
backups:
  enabled: true
  interval: 1h
  keep: 6
  recipients: [] # public keys from fencekv access new-key, besides the node's own key
  command: "" # copies the file {} elsewhere. It needs recipients, and an image with a shell

# Other flags of fencekv serve, without their dashes, such as history: 20. A change restarts the
# pods one by one. Sizes are bytes, or have a unit such as MB, MiB or Gi, but not M or G.
settings:
  max-size: 268435456 # at most a seventh of the memory limit
  log-json: true
  audit-log: "-" # into the pod's log. null switches it off

secretEnv: [] # names of existing Secrets whose entries become environment variables
secretFiles: [] # names of existing Secrets, each mounted at /secrets/ITS-NAME

serviceMonitor:
  enabled: false
  secret: "" # has fencekv.secret, with the right metrics. Empty means NAME-metrics
  cluster: "" # the label by which alerts tell clusters apart. Empty means NAME.NAMESPACE
  labels: {} # by which your Prometheus selects it

# The Service for clients. Add the name under which they reach it from outside to tls.hosts.
service:
  type: "" # NodePort or LoadBalancer. Empty means ClusterIP
  annotations: {} # such as the one that keeps a load balancer private

# The pods' account. The nodes don't use Kubernetes' API, so they get no token for it.
serviceAccount:
  create: false
  name: "" # empty means NAME with create, and otherwise the namespace's default account
  annotations: {} # only with create

# By default the pods meet the restricted Pod Security Standard, with 65532 as user, group and
# fsGroup. A field of these two values replaces the default's, null removes it, and {} removes all.
# Helm 4 mishandles null in a parent chart's own values.yaml, so use {} there.
# A node reads its Secrets through fsGroup, so remove that only if the platform sets it, as
# OpenShift does:
# podSecurityContext: {runAsUser: null, runAsGroup: null, fsGroup: null}
# securityContext: {readOnlyRootFilesystem: true} # of the container

# With RollingUpdate, Helm refuses an upgrade that would restart a pod which the majority needs. With
# OnDelete, a pod is replaced only when you delete it.
updateStrategy: RollingUpdate

separateMachines: true # false lets pods share a machine, for trying things out
stopDelaySeconds: 10 # how long a pod keeps serving while load balancers forget it
stopWaitSeconds: 300 # how much longer at most, while the others have no majority without it
priorityClassName: "" # an existing PriorityClass, so that less important pods are evicted first
nodeSelector: {}
affinity: {} # separateMachines adds its rule to these
tolerations: []
podLabels: {}
podAnnotations: {}
