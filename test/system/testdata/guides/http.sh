# shellcheck shell=bash
cluster 2
next 'curl -s --fail-with-body'; prints '"token":' '"leaseId":'
acquire=${command:?}
try "${acquire//lock.json/refusal.json}" 22; same "$(jq .status refusal.json)" 423
next TOKEN=
next 'curl -s -X PUT'
write=$command
next curl; same "$(cat last)" 'all good'
next LEASE=
next curl; prints '"token":'
next curl
try "$acquire"
try "$write"; prints "$(span stale_owner)"

next 'curl -si -X PUT'; prints 'HTTP/1.1 201' "$(span Fence-Revision)"
try "$command"; prints "$(span replayed)"

next curl; prints "$(span '"now"')"; holds shop/checkout false
one_request=$command
try 'fencekv lock shop/ -- fencekv put shop/checkout true'
try "$one_request" 22; prints token_required
next TOKEN=
next curl; try 'cat written.json'; prints "$(span '"now"')"; holds shop/checkout false
next curl; prints '"state":"unwatched"'

next curl; holds jobs/a 1; holds jobs/b 2
try "$command"; prints "$(span revision_mismatch)"

next printf; holds x/a 1
shown=$(span '{"line":')
prints "${shown%%…*}"

next 'curl -s -X PUT'
next 'curl -s -X PUT'
next curl; same "$(cat last)" "$(span '{"db":')"

# The page's watch ends after a second. This one lasts until it has its bookmark.
take 'curl -sN'
eval "$command --max-time 600 >watch.log &"
watch=$!
await 'cat watch.log' "event: $(span bookmark)"; prints 'event: change' '"config"'
kill "$watch"

get() { try "curl -sf '$FENCEKV_ADDR$(span "GET $1" | cut -c5-)'"; }
get '/v1/kv?'; prints app/report "$(span storeRevision)"
get /v1/document; same "$(jq -r .report last)" 'all good'
get /v1/decisions; prints "$(span newest)"
