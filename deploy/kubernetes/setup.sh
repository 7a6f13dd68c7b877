#!/bin/sh
# Makes the certificate and the admin secret, and prints them as Secrets for kubectl apply. If they
# exist, it only renews the certificates that end soon. Arguments go to fencekv tls init, such as
# --client web.
set -eu
cd "$(dirname "$0")"

# All pods of a StatefulSet mount the same Secret, so they share one certificate. It is only for
# clients: between nodes, each one has its own key.
hosts=fencekv,fencekv.fencekv,fencekv.fencekv.svc,fencekv.fencekv.svc.cluster.local
hosts="$hosts,*.fencekv-peers.fencekv.svc"

fencekv tls init secrets --node "fencekv=$hosts" "$@" >/dev/null
fencekv tls renew secrets >/dev/null
[ -e secrets/admin.secret ] || fencekv access new-secret secrets/admin.secret >/dev/null

encode() { base64 <"secrets/$1" | tr -d '\n'; }

cat <<END
apiVersion: v1
kind: Secret
metadata:
  name: fencekv-tls
  namespace: fencekv
type: kubernetes.io/tls
data:
  tls.crt: $(encode nodes/fencekv/cert.pem)
  tls.key: $(encode nodes/fencekv/key.pem)
  ca.crt: $(encode ca.pem)
---
apiVersion: v1
kind: Secret
metadata:
  name: fencekv-admin
  namespace: fencekv
data:
  admin.secret: $(encode admin.secret)
END
