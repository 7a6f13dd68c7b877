# shellcheck shell=bash
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=company \
  -keyout company-key.pem -out company.pem
next 'openssl req'
next 'openssl x509'
next cat
next 'fencekv tls request'; request=${command:?}; try "${request//n1/n2}"
next 'openssl x509'; try "${command//n1/n2}"
try 'openssl x509 -in n1-peer.pem -noout -ext subjectAltName'; prints "$(span fencekv://node/)"

# Two nodes commit only if each accepts the other's certificate.
export FENCEKV_ADDR=https://127.0.0.1:8700 FENCEKV_CACERT=company.pem
flags="--tls-cert n1.pem --tls-key n1-key.pem --tls-ca company.pem $(span '--peer-cert ') $(span '--peer-ca ')"
flags+=" --peers n1=$FENCEKV_ADDR,n2=https://127.0.0.1:8710"
eval "node 1 $flags; node 2 ${flags/n1-peer/n2-peer}"
fencekv ready --timeout 1m

try "$(span 'fencekv tls init') tls $(span --node),127.0.0.1"
test -f "$(span tls/ca-key)"
