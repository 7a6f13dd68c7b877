# shellcheck shell=bash
cluster 1
fencekv put app/web/limits/rps 100

# This nginx keeps its files here, and needs no root.
program bin/nginx <<END
exec $(command -v nginx) -e stderr -p "$PWD" -c nginx.conf "\$@"
END
program configure <<'END'
echo "daemon off; pid $1.pid; events {} http { access_log off;"
for kind in client_body proxy fastcgi uwsgi scgi; do echo "${kind}_temp_path temp;"; done
echo "server { listen $2; return 200 '$3'; } }"
END
program web <<'END'
test "$LIMITS_RPS" -gt 0 || exit 1
./configure web 127.0.0.1:8730 "$LIMITS_RPS $limits__rps" >web.conf
exec nginx -c web.conf
END
./configure nginx '{{keyOrDefault "listen" "127.0.0.1:8731"}}' "$(span rate=)" >nginx.tmpl
./configure nginx 127.0.0.1:8731 unconfigured >nginx.conf
nginx 2>nginx.log &
await 'curl -s 127.0.0.1:8731' unconfigured

take 'fencekv exec'; eval "${command:?} 2>exec.log &"
first=$!
take 'fencekv exec'; follows_link=${command//\/srv\/web/$PWD}
take 'fencekv render'; eval "$command 2>render.log &"
both_serve() {
  await 'curl -s 127.0.0.1:8730' "$1 $1"
  await 'curl -s 127.0.0.1:8731' "rate=$1r/s"
}
both_serve 100
await 'cat web.json' limits/rps
fencekv put app/web/limits/rps 200
both_serve 200
await "$(span 'fencekv rollout status') | head -n 1" "$(span healthy): 2 of 2"

# Both commands are one service, so only an urgent write reaches both. put --now would wait for
# a minute after their refusals.
curl -sSf -X PUT -H 'Change-Now: true' "$FENCEKV_ADDR/v1/kv/app/web/limits/rps" -d "it's broken"
await "$(span 'fencekv rollout status')" "$(span refused)"
await 'cat render.log' 'test failed'
await 'cat exec.log' 'does not work'
both_serve 200

# With only the health check, the instance is healthy once its URL responds.
fencekv put app/web/limits/rps 300
both_serve 300
kill "$first"
wait "$first" || true
take 'fencekv exec'; eval "$command 2>health.log &"
both_serve 300
await 'fencekv rollout status app/web/' '2 of 2 consumers healthy'

# The node has this port. That passes the test of the file, so only the reload can notice.
fencekv put app/web/listen 127.0.0.1:8700
await 'fencekv rollout status app/web/' 'exec-timeout'
await 'cat nginx.log' 'could not bind'
fencekv delete app/web/listen
await 'fencekv rollout status app/web/' '2 of 2 consumers healthy'

# After a deployment has moved the link, a change restarts the new release.
mkdir old new
for release in old new; do
  program $release/web <<END
echo $release >../release
exec sleep 600
END
done
ln -s old current
fencekv put app/linked/size 1
eval "${follows_link//app\/web/app/linked} 2>linked.log &"
await 'cat release' old
ln -sfn new current
fencekv put app/linked/size 2
await 'cat release' new
