# shellcheck shell=bash
cluster 1 --small-numbers
fencekv put app/web/rps 100
fencekv put app/web/unused x
# The page's table reads revisions 17 and 25.
advance() {
  seq -f '{"op":"put","key":"app/staging/n","value":"%g"}' "$1" |
    curl -sf "$FENCEKV_ADDR/v1/batch" -H 'Content-Type: application/x-ndjson' --data-binary @-
}
advance 15

echo 'rps: 200' >web.yaml
next 'fencekv diff web.yaml' 8; prints 100 200 unused
next 'fencekv apply web.yaml'; holds app/web/rps 200
try 'fencekv get app/web/unused' 3
advance 7

echo 'rps: 300' >web.yaml
export COMMIT=4f2a91c
next 'fencekv diff web.yaml'; same "$(stat -c %a web.plan)" 600
fencekv diff web.yaml app/web/ --out overtaken.plan --prune
rm web.yaml
next 'fencekv diff web.plan'; prints 200 300
next 'fencekv apply web.plan'; holds app/web/rps 300

fencekv put app/prod/n many
cell() { try "fencekv $(span "$1") $2"; }
cell 'history app/web/ '; prints 'for the sale' $COMMIT "$(span anonymous)"
cell 'history app/web/rps'; prints v1 v3
cell 'diff app/web/@'; prints 100 200
cell 'diff app/staging/'; prints many
cell 'diff app/web/rps@'; prints 100 200
cell 'export app/web/'; prints 'rps: 100' unused
cell 'get app/web/'; prints 100
cell 'rollback app/web/ ' --yes; holds app/web/unused x
fencekv put app/web/rps 400
cell 'rollback app/web/rps'; holds app/web/rps 100
try 'fencekv apply overtaken.plan' 4
try "$(span 'fencekv decisions')"; prints 'for the sale'
