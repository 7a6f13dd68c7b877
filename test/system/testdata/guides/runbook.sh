# shellcheck shell=bash
cluster 2
await "$(span 'fencekv doctor') --output json" "$(span disk-latency)"; prints "$(span quorum)"
try "$(span 'fencekv debug')"
tar -tf ./*.tar.gz
stop

# One node of two finds no leader.
node 1 --peers "${peers:?}"
take curl
await "${command:?}" "$(span applied)"
