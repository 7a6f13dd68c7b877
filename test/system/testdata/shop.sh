#!/bin/bash
# Starts what docs/how-to/bad-change.md assumes: access control, a quota, two replicas of nginx, and a
# Prometheus with the shipped alerts. These fire without their delay. The tests of the page source this
# file, here and in test/ui, in a directory that has nginx.tmpl.
tree=$1 http=$2 raft=$3 prometheus=$4 node_flag=$5 home=$PWD

await() {
	for _ in $(seq 600); do
		"$@" && return
		sleep 0.2
	done
	echo "gave up on: $*"
	return 1
}
as() { FENCEKV_AUTH_TOKEN=$(cat "$home/$1.secret") "${@:2}"; }
grant() { fencekv access grant "$@" && fencekv access secret "$1" "$1.secret"; }
shows() { as ci fencekv rollout status shop/ | grep -q "$1"; }
alerts() {
	local names='[.data.alerts[].labels.alertname | select(test("Change|Rollout|Consumers"))] | join(" ")'
	test "$(curl -s "http://$prometheus/api/v1/alerts" | jq -r "$names")" = "$1"
}
serves() {
	for name in web1 web2; do
		test "$(curl -s --unix-socket $name/http.sock shop)" = "timeout $1" || return
	done
}

# The events of the page.
bad_edit() {
	as dev fencekv put shop/timeout soon --reason 'quick fix'
	await alerts FencekvChangeRefused
}
bake() {
	echo "timeout: $1" >shop.yaml
	rm -f pipeline.log
	FENCEKV_AUTH_TOKEN=$(cat ci.secret) fencekv apply shop.yaml shop/ --stages= --unattended=false --bake 1h --reason faster --wait 1m >pipeline.log 2>&1 &
	pipeline=$!
	await grep -qs baking pipeline.log
	await serves "$1"
}
pipeline_exits() {
	local code=0
	wait "$pipeline" || code=$?
	cat pipeline.log
	test "$code" = "$1"
	grep -q "$2" pipeline.log
}
pipeline_dies() {
	kill -KILL "$pipeline"
	await alerts FencekvRolloutStuck
}
recovered() { await serves 10s && await shows '2 of 2' && await alerts ''; }

fencekv access new-secret admin.secret
fencekv serve "$node_flag" --data data --http "$http" --raft "$raft" --admin-secret-file admin.secret 2>node.log &
FENCEKV_AUTH_TOKEN=$(cat admin.secret)
export FENCEKV_ADDR=http://$http FENCEKV_AUTH_TOKEN
fencekv ready --timeout 1m
grant web shop/ read,rollout
grant dev shop/ read,write,lock
grant ci shop/ read,write,lock,rollout
grant prometheus / metrics
fencekv policy set shop/ --max-bytes 64KiB --max-keys 10 --retention 30d

sed 's/for: .*/for: 0s/' "$tree/deploy/prometheus/alerts.yaml" >alerts.yaml
cat >prometheus.yaml <<END
global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: [alerts.yaml]
scrape_configs:
  - job_name: fencekv
    authorization: {credentials_file: prometheus.secret}
    static_configs: [{targets: ['$http'], labels: {cluster: main}}]
END
prometheus --config.file prometheus.yaml --web.listen-address "$prometheus" --storage.tsdb.path tsdb 2>prometheus.log &

echo 'timeout: 10s' | as ci fencekv apply - shop/ --format yaml
render='as web fencekv render --prefix shop/ ../nginx.tmpl:nginx.conf' nginx='nginx -e stderr -p .'
for name in web1 web2; do
	mkdir $name
	cd $name || exit
	$render
	$nginx -c nginx.conf 2>log &
	await curl -s --unix-socket http.sock shop
	$render --watch --wait 0s --name $name --check "$nginx -qtc \$1" --exec "kill -HUP $!" 2>>log &
	cd "$home" || exit
done
await shows '2 of 2'
