#!/bin/sh
# Makes the certificates and the admin secret for compose.yaml. If they exist, it only renews the
# certificates that end soon. Arguments go to fencekv tls init, such as --client web.
set -eu
cd "$(dirname "$0")"

mkdir -p secrets
chmod 700 secrets
fencekv tls init secrets --node n1=n1 --node n2=n2 --node n3=n3 "$@" >/dev/null
fencekv tls renew secrets >/dev/null
[ -e secrets/admin.secret ] || fencekv access new-secret secrets/admin.secret >/dev/null

# Each container mounts only its node's directory, and reads it as another user than you. Other
# users of this machine can't get there, because only you may enter secrets/.
for node in secrets/nodes/*; do
	cp secrets/admin.secret "$node"
	chmod -R a+rX "$node"
done
echo "The certificates and the admin secret are in secrets/"
