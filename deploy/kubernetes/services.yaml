# Generated from ../helm. To change it for everybody, change the chart, and run this in test/deploy:
# go test ./containers -run TestChartGivesManifests -write-manifests

# Clients connect here, and reach a node that is ready.
apiVersion: v1
kind: Service
metadata:
  name: fencekv
  namespace: fencekv
spec:
  selector:
    app.kubernetes.io/name: fencekv
  ports:
    - {name: https, port: 8700, targetPort: https}
---
# Gives each pod its DNS name. The nodes must find each other before they can become ready.
# With publishNotReadyAddresses, a terminating pod also keeps its name.
apiVersion: v1
kind: Service
metadata:
  name: fencekv-peers
  namespace: fencekv
  labels:
    app.kubernetes.io/name: fencekv
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: fencekv
  ports:
    - {name: https, port: 8700, targetPort: https}
    - {name: raft, port: 8701, targetPort: raft}
