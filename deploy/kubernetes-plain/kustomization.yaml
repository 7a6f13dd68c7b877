# The manifests for a cluster that stores plain text. Use kubectl apply -k with this directory.
# See docs/setup/kubernetes.md.
resources:
  - ../kubernetes
patches:
  - path: optional-key.yaml
