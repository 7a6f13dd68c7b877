# Generated from ../helm. To change it for everybody, change the chart, and run this in test/deploy:
# go test ./containers -run TestChartGivesManifests -write-manifests

# Each flag of fencekv serve has a variable. A node reads them when it starts.
apiVersion: v1
kind: ConfigMap
metadata:
  name: fencekv
  namespace: fencekv
data:
  FENCEKV_PEERS: >-
    fencekv-0=https://fencekv-0.fencekv-peers.fencekv.svc:8700,
    fencekv-1=https://fencekv-1.fencekv-peers.fencekv.svc:8700,
    fencekv-2=https://fencekv-2.fencekv-peers.fencekv.svc:8700
  # FENCEKV_MAX_SIZE may be at most a seventh of the memory limit.
  FENCEKV_AUDIT_LOG: "-"
  FENCEKV_BACKUP_DIR: "/data"
  FENCEKV_BACKUP_INTERVAL: "1h"
  FENCEKV_BACKUP_KEEP: "6"
  FENCEKV_LOG_JSON: "true"
  FENCEKV_MAX_SIZE: "268435456"
