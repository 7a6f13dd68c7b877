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
apiVersion: v1
kind: Service
metadata:
  name: fencekv-peers
  namespace: fencekv
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: fencekv
  ports:
    - {name: https, port: 8700, targetPort: https}
    - {name: raft, port: 8701, targetPort: raft}
