# Lets the pods start without the key's Secret, like the chart's encryption.required: false.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: fencekv
  namespace: fencekv
spec:
  template:
    metadata:
      annotations:
        fencekv.io/help: null
    spec:
      containers:
        - name: fencekv
          env:
            # Set only once you make the Secret, to convert the cluster.
            - name: FENCEKV_ENCRYPTION_KEY_FILE
              value: null
              valueFrom:
                secretKeyRef: {name: fencekv-key, key: path, optional: true}
      volumes:
        - name: key
          secret: {optional: true}
