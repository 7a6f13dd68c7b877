# shellcheck shell=bash
cluster 1 --small-numbers
next 'fencekv lock'; prints 'token 1'; holds deploy 'done'
try "fencekv lock deploy -- printenv $(span FENCEKV_LOCK)"; prints deploy

try 'fencekv lock deploy -- fencekv put other x' 5
try "fencekv lock deploy -- $(span 'env -u') fencekv put other x"; holds other x

program bin/job <<'END'
kill -PIPE $$
cat /proc/$PPID/comm
END
try "fencekv lock deploy -- $(span 'sh -c')"; prints "$(span fence-)"
