# shellcheck shell=bash
# Follows docs/operate/members.md#move-a-whole-cluster. Other ports play the new hosts.
exec >all.out 2>&1
set -x
http=(127.0.0.1:8700 127.0.0.1:8710 127.0.0.1:8720)
raft=(127.0.0.1:8701 127.0.0.1:8711 127.0.0.1:8721)
export FENCEKV_ADDR=http://${http[0]},http://${http[1]},http://${http[2]}

# start takes the index of each node's addresses.
start() {
  local peers=n1=http://${http[$1]},n2=http://${http[$2]},n3=http://${http[$3]} name
  for name in n1 n2 n3; do
    fencekv serve --name $name --data now/$name --http "${http[$1]}" --raft "${raft[$1]}" \
      --peers "$peers" 2>>$name.log &
    shift
  done
  fencekv ready --timeout 1m
}
stop() {
  for pid in $(jobs -p); do kill "$pid"; done
  wait
}

start 0 1 2
fencekv put greeting hello
stop
start 1 2 0
test "$(fencekv get greeting)" = hello
stop

cp -a now copy
start 0 1 2
forgotten=$(fencekv lock job -- printenv FENCEKV_FENCE_TOKEN)
stop
rm -r now
mv copy now
start 0 1 2
fencekv lock job -- true
fencekv put job late --fence-token "$forgotten" 2>refusal.out && exit 1
grep 'stale owner: .* took the lock "job" over' refusal.out
stop
